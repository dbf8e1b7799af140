/*
 * pg/ddl/events.c - which statements event triggers are told of.
 *
 * pg/ddl/call.c fires them around a statement, where PostgreSQL would do it inside, so that what
 * they change travels before or behind it.
 */
#include "postgres.h"

#include "commands/event_trigger.h"
#include "tcop/cmdtag.h"
#include "tcop/utility.h"

#include "pg/ddl/events.h"
#include "pg/ddl/plan/added.h"
#include "pg/ddl/plan/statement_type.h"
#include "pg/ddl/statements.h"

/* As ProcessUtility does it: some kinds of objects have no event triggers. */
bool
mgrepl_ddl_fires_event_triggers(Node *parsetree)
{
	const DdlStatementType *type = mgrepl_ddl_statement_type(parsetree);

	if (mgrepl_ddl_is_added())
		return false;
	if (type->object_type != 0 &&
		!EventTriggerSupportsObjectType(DdlField(ObjectType, parsetree, type->object_type)))
		return false;
	return command_tag_event_trigger_ok(CreateCommandTag(parsetree));
}
