/*
 * cli/maintenance/hba_rules.c - see hba_rules.h.
 *
 * Lines are split as by PostgreSQL's tokenize_auth_file().  That is done here and not in SQL,
 * because comments can have any encoding.
 */
#include "cli/maintenance/hba_rules.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#define BOM			"\xef\xbb\xbf"
#define SEPARATOR	"; "

void
hba_rule_error(const hba_rule *rule, const char *format,...)
{
	char		message[CLI_TEXT_MAX];
	va_list		args;

	va_start(args, format);
	vsnprintf(message, sizeof(message), format, args);
	va_end(args);
	if (rule->file != NULL)
		cli_error("%s, line %d: %s", rule->file, rule->line, message);
	else
		cli_error("%s", message);
}

bool
hba_rules_append(hba_rules *rules, hba_rule rule)
{
	if (rules->n == HBA_RULES_MAX)
	{
		hba_rule_error(&rule, "there are too many rules");
		return false;
	}
	rules->list[rules->n++] = rule;
	return true;
}

void
hba_rules_move(hba_rules *rules, int from, int to)
{
	hba_rule	moved = rules->list[from];
	int			step = from < to ? 1 : -1;

	for (int i = from; i != to; i += step)
		rules->list[i] = rules->list[i + step];
	rules->list[to] = moved;
}

int
hba_rules_find(const hba_rules *rules, const char *text)
{
	for (int i = 0; i < rules->n; i++)
		if (strcmp(rules->list[i].text, text) == 0)
			return i;
	return -1;
}

/* Removes the comment and the redundant blanks of a record, and appends it unless it is empty. */
static bool
take_record(hba_rules *rules, char *record, const char *file, int line)
{
	char	   *to = record;
	bool		quoted = false;

	for (const char *at = record; *at != '\0' && (quoted || *at != '#'); at++)
	{
		quoted ^= *at == '"';
		if (quoted || strchr(" \t\r\f\v", *at) == NULL)
			*to++ = *at;
		else if (to > record && to[-1] != ' ')
			*to++ = ' ';
	}
	if (to > record && to[-1] == ' ')
		to--;
	*to = '\0';
	return to == record || hba_rules_append(rules, (hba_rule) {record, file, line});
}

/* Cuts a line and its continuations off *rest, joins them in place, and counts them in *line. */
static char *
next_record(char **rest, const char *newline, int *line)
{
	char	   *record = *rest;
	char	   *to = record;
	bool		continues = true;

	while (continues && *rest != NULL)
	{
		const char *part = strsep(rest, newline);
		size_t		len = strlen(part);

		while (len > 0 && part[len - 1] == '\r')
			len--;
		continues = len > 0 && part[len - 1] == '\\';
		len -= continues;
		memmove(to, part, len);
		to += len;
		(*line)++;
	}
	*to = '\0';
	return record;
}

bool
hba_rules_parse(hba_rules *rules, char *text, const char *file)
{
	const char *newline = strchr(text, '\n') != NULL ? "\n" : "\r";
	int			line = 1;

	if (strncmp(text, BOM, strlen(BOM)) == 0)
		text += strlen(BOM);
	while (text != NULL)
	{
		int			first_line = line;

		if (!take_record(rules, next_record(&text, newline, &line), file, first_line))
			return false;
	}
	return true;
}

bool
hba_rules_parse_setting(hba_rules *rules, char *value)
{
	while (value != NULL)
		if (!take_record(rules, strsep(&value, ";"), NULL, 0))
			return false;
	return true;
}

char *
hba_rules_format(const hba_rules *rules)
{
	StringInfoData value;

	initStringInfo(&value);
	for (int i = 0; i < rules->n; i++)
		appendStringInfo(&value, "%s%s", i > 0 ? SEPARATOR : "", rules->list[i].text);
	return value.data;
}
