-- test/bench/counted.lua - a sysbench workload that sysbench.pl can pause and observe.
--
-- BENCH_WORKLOAD names the workload.  BENCH_SHARED names an existing file that holds a Shared.
-- sysbench.pl locks the file while "paused" is set.  Clients pause between transactions, so they
-- hold no database locks while another system is measured.  The seconds that each transaction took
-- are appended to the existing file BENCH_LATENCIES, as doubles.

local ffi = require("ffi")

ffi.cdef [[
typedef struct { double committed, attempts, busy_s, waiting; } Client;
typedef struct { double paused; Client clients[0]; } Shared;
typedef struct { long seconds, nanoseconds; } Time;

int open(const char *path, int flags);
int flock(int fd, int operation);
long write(int fd, const void *bytes, size_t length);
int clock_gettime(int clock, Time *time);
void *mmap(void *address, size_t length, int protection, int flags, int fd, long offset);
]]

local O_RDWR, O_APPEND, PROT_READ_WRITE, MAP_SHARED = 2, 1024, 3, 1
local LOCK_SH, LOCK_UN, CLOCK_MONOTONIC = 1, 8, 1

package.path = sysbench.cmdline.script_path:gsub("[^/]+$", "?.lua;") .. package.path
require(os.getenv("BENCH_WORKLOAD"))

local workload_init, workload_event = thread_init, event
local time, latency = ffi.new("Time"), ffi.new("double[1]")
local fd, latencies_fd, shared, client, began

local function now()
	ffi.C.clock_gettime(CLOCK_MONOTONIC, time)
	return tonumber(time.seconds) + tonumber(time.nanoseconds) / 1e9
end

local function wait_while_paused()
	while shared.paused ~= 0 do
		client.waiting = 1
		ffi.C.flock(fd, LOCK_SH)
		client.waiting = 0
		ffi.C.flock(fd, LOCK_UN)
	end
end

function thread_init(thread)
	local size = ffi.sizeof("Shared") + ffi.sizeof("Client") * sysbench.opt.threads

	fd = ffi.C.open(os.getenv("BENCH_SHARED"), O_RDWR)
	assert(fd >= 0, "could not open BENCH_SHARED")
	shared = ffi.cast("Shared *", ffi.C.mmap(nil, size, PROT_READ_WRITE, MAP_SHARED, fd, 0))
	client = shared.clients[thread]
	latencies_fd = ffi.C.open(os.getenv("BENCH_LATENCIES"), O_RDWR + O_APPEND)
	assert(latencies_fd >= 0, "could not open BENCH_LATENCIES")
	workload_init(thread)
end

-- After a conflict, sysbench leaves this function by an error and calls it again.
function event(thread)
	if not began then
		wait_while_paused()
		began = now()
	end
	client.attempts = client.attempts + 1
	workload_event(thread)
	latency[0] = now() - began
	assert(ffi.C.write(latencies_fd, latency, ffi.sizeof(latency)) > 0, "could not write a latency")
	client.busy_s = client.busy_s + latency[0]
	client.committed = client.committed + 1
	began = nil
end
