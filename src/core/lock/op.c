/*
 * core/lock/op.c - see op.h.
 */
#include "core/lock/op.h"

#define OPS_KEPT	1024

void
mg_lock_ops_add(mg_lock_ops *ops, const mg_lock_op *op)
{
	if (ops->n == ops->cap)
	{
		ops->cap = ops->cap == 0 ? 8 : 2 * ops->cap;
		ops->at = mg_realloc(ops->at, ops->cap * sizeof(mg_lock_op));
	}
	ops->at[ops->n++] = *op;
}

void
mg_lock_ops_cut(mg_lock_ops *ops, uint32_t n)
{
	MG_ASSERT(n <= ops->n);
	ops->n = n;
	if (ops->cap <= OPS_KEPT || n > ops->cap / 3)
		return;
	if (n == 0)
		mg_lock_ops_free(ops);
	else
	{
		ops->cap = n + n / 2;
		ops->at = mg_realloc(ops->at, ops->cap * sizeof(mg_lock_op));
	}
}

void
mg_lock_ops_clear(mg_lock_ops *ops)
{
	mg_lock_ops_cut(ops, 0);
}

void
mg_lock_ops_free(mg_lock_ops *ops)
{
	mg_free(ops->at);
	*ops = (mg_lock_ops) {0};
}

void
mg_lock_op_encode(mg_buf *to, const mg_lock_op *op)
{
	uint8_t		bytes[MG_LOCK_OP_BYTES] = {op->type, op->kind, op->mode, op->flags};

	MG_ASSERT(op->type != 0 && op->type < MG_LOCK_OP_COUNT && op->slot < MG_LOCK_SLOTS_MAX);
	mg_store_u32(bytes + 4, op->slot);
	mg_store_u32(bytes + 8, op->pid);
	mg_store_u64(bytes + 12, op->tag);
	mg_store_u64(bytes + 20, op->key);
	mg_store_u64(bytes + 28, op->table);
	mg_store_u64(bytes + 36, op->value);
	if (mg_lock_op_is_lock(op))
		mg_store_u32(bytes + 40, op->prefix);
	mg_buf_put(to, bytes, sizeof(bytes));
}

bool
mg_lock_op_decode(mg_reader *r, mg_lock_op *op)
{
	const uint8_t *bytes = mg_read_bytes(r, MG_LOCK_OP_BYTES);

	if (bytes == NULL)
		return false;
	op->type = bytes[0];
	op->kind = bytes[1];
	op->mode = bytes[2];
	op->flags = bytes[3];
	op->slot = mg_load_u32(bytes + 4);
	op->pid = mg_load_u32(bytes + 8);
	op->tag = mg_load_u64(bytes + 12);
	op->key = mg_load_u64(bytes + 20);
	op->table = mg_load_u64(bytes + 28);
	op->value = mg_lock_op_is_lock(op) ? mg_load_u32(bytes + 36) : mg_load_u64(bytes + 36);
	op->prefix = mg_lock_op_is_lock(op) ? mg_load_u32(bytes + 40) : 0;
	if (op->type == 0 || op->type >= MG_LOCK_OP_COUNT || op->kind > MG_LOCK_BATCH ||
		op->mode > MG_LOCK_ACCESS_EXCLUSIVE || op->slot >= MG_LOCK_SLOTS_MAX)
		r->bad = true;
	if (op->kind == MG_LOCK_BATCH && mg_lock_op_is_lock(op) &&
		(op->prefix == 0 || op->prefix > MG_LOCK_ACCESS_EXCLUSIVE))
		r->bad = true;
	return !r->bad;
}

uint16_t
mg_lock_conflicts(uint8_t mode)
{
	static const uint16_t conflicts[] = {
		[MG_LOCK_ACCESS_SHARE] = 0x100,
		[MG_LOCK_ROW_SHARE] = 0x180,
		[MG_LOCK_ROW_EXCLUSIVE] = 0x1e0,
		[MG_LOCK_SHARE_UPDATE_EXCLUSIVE] = 0x1f0,
		[MG_LOCK_SHARE] = 0x1d8,
		[MG_LOCK_SHARE_ROW_EXCLUSIVE] = 0x1f8,
		[MG_LOCK_EXCLUSIVE] = 0x1fc,
		[MG_LOCK_ACCESS_EXCLUSIVE] = 0x1fe,
	};

	MG_ASSERT(mode <= MG_LOCK_ACCESS_EXCLUSIVE);
	return conflicts[mode];
}

bool
mg_lock_strengths_conflict(uint16_t a, uint16_t b)
{
	uint16_t	excluded = a & MG_STRENGTH_ADDS;

	for (int mode = MG_LOCK_ACCESS_SHARE; mode <= MG_LOCK_ACCESS_EXCLUSIVE; mode++)
		if ((a >> mode & 1) != 0)
			excluded |= mg_lock_conflicts((uint8_t) mode);
	return (excluded & b) != 0;
}

bool
mg_lock_op_ends(const mg_lock_op *op, const mg_lock_op *lock)
{
	bool		of_session = (lock->flags & MG_LOCK_SESSION) != 0;

	MG_ASSERT(op->type == MG_LOCK_UNLOCK || op->type == MG_LOCK_RELEASE);
	if (op->type == MG_LOCK_UNLOCK)
		return of_session && lock->kind == op->kind && lock->key == op->key &&
			lock->mode == op->mode;
	if (lock->kind == MG_LOCK_BATCH)
		return op->tag == 0;
	if ((op->flags & MG_LOCK_UNFENCED) != 0 && mg_lock_is_fenced(lock->kind))
		return false;
	return lock->tag >= op->tag && (!of_session || (op->flags & MG_LOCK_SESSION) != 0);
}
