-- test/bench/counted.lua - one of sysbench's own workloads, with a count that others can read.
--
-- BENCH_WORKLOAD names the workload.  BENCH_COUNTS names an existing file of 64-bit counters, one
-- for each thread.  A thread adds one to its counter for each committed transaction.

local ffi = require("ffi")

ffi.cdef [[
int open(const char *path, int flags);
void *mmap(void *address, size_t length, int protection, int flags, int fd, long offset);
]]

local O_RDWR, PROT_READ_WRITE, MAP_SHARED = 2, 3, 1

require(os.getenv("BENCH_WORKLOAD"))

local workload_init, workload_event = thread_init, event
local counts

function thread_init(thread)
	local fd = ffi.C.open(os.getenv("BENCH_COUNTS"), O_RDWR)

	assert(fd >= 0, "could not open BENCH_COUNTS")
	counts = ffi.cast("uint64_t *",
		ffi.C.mmap(nil, 8 * sysbench.opt.threads, PROT_READ_WRITE, MAP_SHARED, fd, 0))
	workload_init(thread)
end

-- After a conflict, sysbench leaves this function by an error and calls it again.
function event(thread)
	workload_event(thread)
	counts[thread] = counts[thread] + 1
end
