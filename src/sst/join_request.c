/*
 * sst/join_request.c - see join_request.h.
 */
#include "sst/join_request.h"

#include <errno.h>
#include <string.h>

void
mg_join_request_add(mg_join_request *request, mg_join_option option, const char *text)
{
	size_t		size = strlen(text) + 1;

	if (request->len + 1 + size <= sizeof(request->bytes))
	{
		request->bytes[request->len] = (char) option;
		memcpy(request->bytes + request->len + 1, text, size);
	}
	request->len += 1 + size;
}

const char *
mg_join_request_next(const mg_join_request *request, mg_join_option option, size_t *at)
{
	while (request != NULL && request->len <= sizeof(request->bytes) && *at < request->len)
	{
		const char *entry = request->bytes + *at;

		*at += strlen(entry) + 1;
		if (entry[0] == (char) option)
			return entry + 1;
	}
	return NULL;
}

const char *
mg_join_request_get(const mg_join_request *request, mg_join_option option)
{
	size_t		at = 0;

	return mg_join_request_next(request, option, &at);
}

mg_status
mg_join_request_read(const char *path, mg_join_request *request)
{
	mg_status	status = mg_statefile_read(path, request->bytes, sizeof(request->bytes),
										   &request->len);

	if (status == MG_OK && request->len > 0 && request->bytes[request->len - 1] != '\0')
		status = MG_E_FORMAT;
	if (status != MG_OK)
		request->len = 0;
	return status;
}

mg_status
mg_join_request_write(const char *path, const mg_join_request *request)
{
	if (request->len <= sizeof(request->bytes))
		return mg_statefile_write(path, request->bytes, request->len);
	errno = E2BIG;
	return MG_E_TOO_BIG;
}
