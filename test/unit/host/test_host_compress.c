/*
 * test/unit/host/test_host_compress.c - compressed frames: round trips, damage and size limits.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <zstd.h>

#include "core/wire.h"
#include "host/compress.h"
#include "seed.h"

#define FRAME_BYTES	20000

static uint8_t frame[FRAME_BYTES];
static uint8_t wire[FRAME_BYTES];
static mg_compressor sender;
static mg_compressor receiver;

/* Fills `frame` with redundant bytes and `wire` with their compressed form, of this length. */
static size_t
compress_sample(void)
{
	const void *bytes = frame;
	size_t		len = sizeof(frame);

	for (size_t i = 0; i < sizeof(frame); i++)
		frame[i] = i < 100 ? (uint8_t) test_random() : frame[i - 100];
	assert_true(mg_compress_frame(&sender, &bytes, &len));
	assert_true(len < sizeof(frame) / 10);
	memcpy(wire, bytes, len);
	return len;
}

static void
assert_not_expanded(const uint8_t *from, size_t n)
{
	const void *bytes = from;
	size_t		len = n;

	mg_expand_frame(&receiver, &bytes, &len);
	assert_ptr_equal(bytes, from);
	assert_int_equal(len, n);
}

static void
a_frame_is_restored(void **state)
{
	const void *bytes = wire;
	size_t		len = compress_sample();

	(void) state;
	mg_expand_frame(&receiver, &bytes, &len);
	assert_int_equal(len, sizeof(frame));
	assert_memory_equal(bytes, frame, len);
}

static void
random_bytes_stay_as_they_are(void **state)
{
	const void *bytes = frame;
	size_t		len = sizeof(frame);

	(void) state;
	test_random_bytes(frame, sizeof(frame));
	mg_store_u32(frame, MG_FRAME_MAGIC);
	assert_false(mg_compress_frame(&sender, &bytes, &len));
	assert_ptr_equal(bytes, frame);
	assert_int_equal(len, sizeof(frame));
	assert_not_expanded(frame, sizeof(frame));
}

static void
a_truncated_frame_or_a_wrong_length_is_refused(void **state)
{
	size_t		len = compress_sample();

	(void) state;
	for (size_t n = 0; n < len; n++)
		assert_not_expanded(wire, n);
	mg_store_u32(wire + 4, FRAME_BYTES - 1);
	assert_not_expanded(wire, len);
	mg_store_u32(wire + 4, FRAME_BYTES + 1);
	assert_not_expanded(wire, len);
	a_frame_is_restored(state);
}

static void
the_frame_limit_holds(void **state)
{
	size_t		size = (size_t) MG_FRAME_BYTES_MAX + 1;
	uint8_t    *zeros = mg_alloc(size);
	size_t		len = ZSTD_compress(wire + MG_COMPRESSED_HEADER_BYTES,
									sizeof(wire) - MG_COMPRESSED_HEADER_BYTES, zeros, size, 1);

	(void) state;
	mg_free(zeros);
	assert_false(ZSTD_isError(len));
	mg_store_u32(wire, MG_COMPRESSED_MAGIC);
	mg_store_u32(wire + 4, (uint32_t) size);
	assert_not_expanded(wire, MG_COMPRESSED_HEADER_BYTES + len);
	mg_store_u32(wire + 4, FRAME_BYTES);
	assert_not_expanded(wire, MG_COMPRESSED_HEADER_BYTES + len);
	assert_true(receiver.cap <= FRAME_BYTES + 1);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_frame_is_restored),
		cmocka_unit_test(random_bytes_stay_as_they_are),
		cmocka_unit_test(a_truncated_frame_or_a_wrong_length_is_refused),
		cmocka_unit_test(the_frame_limit_holds),
	};
	int			failed;

	test_seed("test_host_compress");
	failed = cmocka_run_group_tests_name("compress", tests, NULL, NULL);
	mg_compressor_free(&sender);
	mg_compressor_free(&receiver);
	return failed;
}
