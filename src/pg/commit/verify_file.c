/*
 * pg/commit/verify_file.c - see verify_file.h.
 *
 * The file holds a u16 version, followed by the findings.  Neither function needs status_lock: the
 * verifier is the only writer of the findings, and it does not run while the postmaster loads them.
 */
#include "postgres.h"

#include <unistd.h>

#include "storage/fd.h"

#include "host/os/statefile.h"
#include "pg/commit/verify_file.h"
#include "pg/commit/verify_shared.h"

#define FINDINGS_FILE		"pg_logical/mgrepl_findings"
#define FINDINGS_VERSION	1

/* An encoded finding is no longer than its struct. */
StaticAssertDecl(sizeof(uint16) + MG_VERIFY_FINDINGS_MAX * sizeof(MgVerifyFinding) <=
				 MG_STATEFILE_BYTES_MAX, "all findings must fit in a state file");

static void
put_finding(mg_buf *to, const MgVerifyFinding *finding)
{
	mg_buf_put_u8(to, finding->result);
	mg_buf_put_u32(to, finding->name.database);
	mg_buf_put_text(to, finding->name.database_name);
	mg_buf_put_text(to, finding->name.schema);
	mg_buf_put_text(to, finding->name.table);
	mg_buf_put_u8(to, finding->everywhere);
	mg_buf_put_text(to, finding->nodes);
	mg_buf_put_u64(to, finding->seqno);
	mg_buf_put_u64(to, finding->found_at);
}

/* Returns false if the bytes are no finding. */
static bool
read_finding(mg_reader *from, MgVerifyFinding *finding)
{
	finding->result = mg_read_u8(from);
	finding->name.database = mg_read_u32(from);
	mg_read_text(from, finding->name.database_name, NAMEDATALEN);
	mg_read_text(from, finding->name.schema, NAMEDATALEN);
	mg_read_text(from, finding->name.table, NAMEDATALEN);
	finding->everywhere = mg_read_u8(from) != 0;
	mg_read_text(from, finding->nodes, sizeof(finding->nodes));
	finding->seqno = mg_read_u64(from);
	finding->found_at = mg_read_u64(from);
	return !from->bad && finding->result < MG_VERIFY_RESULT_COUNT;
}

static mg_status
read_findings(const char *bytes, size_t len)
{
	mg_reader	reader;

	mg_reader_init(&reader, bytes, len);
	if (mg_read_u16(&reader) != FINDINGS_VERSION)
		return MG_E_VERSION;
	for (int i = 0; !mg_reader_done(&reader); i++)
	{
		MgVerifyFinding finding = {0};

		if (i == MG_VERIFY_FINDINGS_MAX || !read_finding(&reader, &finding))
			return MG_E_FORMAT;
		mgrepl_verify_shared->findings[i] = finding;
	}
	return MG_OK;
}

void
mgrepl_verify_file_load(void)
{
	char	   *bytes = palloc(MG_STATEFILE_BYTES_MAX);
	size_t		len;
	mg_status	status = mg_statefile_read(FINDINGS_FILE, bytes, MG_STATEFILE_BYTES_MAX, &len);

	if (status == MG_OK)
		status = read_findings(bytes, len);
	pfree(bytes);
	if (status == MG_OK || status == MG_E_NOT_FOUND)
		return;
	ereport(WARNING,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("mgrepl: could not read file \"%s\": %s", FINDINGS_FILE,
					mg_status_name(status)),
			 errdetail("The findings of verification are lost, so a new pass will run.")));
	(void) pg_atomic_fetch_add_u64(&mgrepl_verify_shared->requested, 1);
}

void
mgrepl_verify_file_save(void)
{
	const MgVerifyFinding *findings = mgrepl_verify_shared->findings;
	mg_buf		bytes = {0};
	bool		is_saved;

	mg_buf_put_u16(&bytes, FINDINGS_VERSION);
	for (int i = 0; i < MG_VERIFY_FINDINGS_MAX; i++)
		if (findings[i].result > MG_VERIFY_NOT_COMPARED)
			put_finding(&bytes, &findings[i]);
	if (bytes.len == sizeof(uint16))
		is_saved = access(FINDINGS_FILE, F_OK) != 0 || durable_unlink(FINDINGS_FILE, DEBUG1) == 0;
	else
		is_saved = mg_statefile_write(FINDINGS_FILE, bytes.data, bytes.len) == MG_OK;
	if (!is_saved)
		ereport(LOG,
				(errcode_for_file_access(),
				 errmsg("mgrepl: could not write file \"%s\": %m", FINDINGS_FILE)));
	mg_buf_free(&bytes);
}
