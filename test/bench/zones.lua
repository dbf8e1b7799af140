-- test/bench/zones.lua - the loads of zones.pl, as a sysbench workload for PostgreSQL and MariaDB.
--
-- Both servers get the same statements, unprepared.  zone_systems.pl creates the tables.

sysbench.cmdline.options = {
	load = { "cold, queue, tpcb, orm or reads", "" },
}

local ACCOUNTS, TELLERS, BRANCHES, USERS, PRODUCTS = 1000000, 100, 10, 50000, 1000
local READS_PERCENT = 95
local random = sysbench.rand.uniform
local connection

local function execute(sql, ...)
	connection:query(sql:format(...))
end

-- Returns the first column of a statement that must yield a row.
local function number(sql, ...)
	return tonumber(connection:query_row(sql:format(...)) or error("no row from " .. sql))
end

-- Each load draws its random values, and returns a function that runs the transaction with them.
local loads = {}

local function bank(has_totals)
	local account, teller, branch = random(1, ACCOUNTS), random(1, TELLERS), random(1, BRANCHES)
	local delta = random(0, 10000) - 5000

	return function()
		execute("BEGIN")
		execute("UPDATE accounts SET balance = balance + %d WHERE id = %d", delta, account)
		number("SELECT balance FROM accounts WHERE id = %d", account)
		if has_totals then
			execute("UPDATE tellers SET balance = balance + %d WHERE id = %d", delta, teller)
			execute("UPDATE branches SET balance = balance + %d WHERE id = %d", delta, branch)
		end
		execute("INSERT INTO history VALUES (%d, %d, %d, %d, CURRENT_TIMESTAMP)",
			teller, branch, account, delta)
		execute("COMMIT")
	end
end

function loads.cold()
	return bank(false)
end

function loads.tpcb()
	return bank(true)
end

function loads.queue()
	return function()
		execute("BEGIN")
		execute("DELETE FROM jobs WHERE id = %d",
			number("SELECT id FROM jobs ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED"))
		execute("COMMIT")
	end
end

function loads.orm()
	local user, products = random(1, USERS), { random(1, PRODUCTS), random(1, PRODUCTS) }

	return function()
		execute("BEGIN")
		number("SELECT * FROM users WHERE id = %d", user)
		local order =
			number("INSERT INTO orders (user_id, total) VALUES (%d, 0) RETURNING id", user)

		for _, product in ipairs(products) do
			number("INSERT INTO items (order_id, product_id) VALUES (%d, %d) RETURNING id",
				order, product)
		end
		execute("UPDATE orders SET total = 7 WHERE id = %d", order)
		execute("UPDATE users SET n = n + 1 WHERE id = %d", user)
		execute("COMMIT")
	end
end

function loads.reads()
	local user = random(1, USERS)

	if random(1, 100) > READS_PERCENT then
		return loads.orm()
	end
	return function()
		execute("SELECT * FROM orders WHERE user_id = %d", user)
	end
end

local transaction

function thread_init()
	connection = sysbench.sql.driver():connect()
end

-- After a conflict, sysbench calls this function again, which repeats the same transaction.
function event()
	transaction = transaction or loads[sysbench.opt.load]()
	transaction()
	transaction = nil
end
