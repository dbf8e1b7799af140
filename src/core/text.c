/*
 * core/text.c - see text.h.
 */
#include "core/text.h"

#include <string.h>

#define UTF8_BOM	"\xEF\xBB\xBF"
#define UTF8_NBSP	"\xC2\xA0"		/* text copied from a web page has these */

size_t
mg_text_indent(const char *text)
{
	size_t		n = 0;

	for (;;)
	{
		n += strspn(text + n, MG_TEXT_SPACE);
		if (mg_text_begins_with(text + n, UTF8_BOM))
			n += strlen(UTF8_BOM);
		else if (mg_text_begins_with(text + n, UTF8_NBSP))
			n += strlen(UTF8_NBSP);
		else
			return n;
	}
}

size_t
mg_text_trimmed_length(const char *text)
{
	size_t		len = strlen(text);

	for (;;)
	{
		if (len > 0 && strchr(MG_TEXT_SPACE, text[len - 1]) != NULL)
			len--;
		else if (len >= 2 && mg_text_begins_with(text + len - 2, UTF8_NBSP))
			len -= 2;
		else
			return len;
	}
}

const char *
mg_text_line_trouble(const char *line)
{
	if (mg_text_begins_with(line, "\xFF\xFE") || mg_text_begins_with(line, "\xFE\xFF"))
		return "the file is encoded in UTF-16; save it as UTF-8";
	line += mg_text_indent(line);
	if (memchr(line, '\r', mg_text_trimmed_length(line)) != NULL)
		return "the lines end with a carriage return only; save the file with LF or CRLF";
	return NULL;
}

/* Length of the first character by RFC 3629, or 0 if it is malformed. */
static size_t
character_length(const char *text)
{
	const unsigned char *s = (const unsigned char *) text;
	size_t		len = s[0] < 0xE0 ? 2 : s[0] < 0xF0 ? 3 : 4;

	if (s[0] < 0x80)
		return 1;
	if (s[0] < 0xC2 || s[0] > 0xF4)
		return 0;
	for (size_t i = 1; i < len; i++)
		if ((s[i] & 0xC0) != 0x80)
			return 0;

	/* Overlong forms, surrogates, and code points above U+10FFFF. */
	if ((s[0] == 0xE0 && s[1] < 0xA0) || (s[0] == 0xF0 && s[1] < 0x90) ||
		(s[0] == 0xED && s[1] > 0x9F) || (s[0] == 0xF4 && s[1] > 0x8F))
		return 0;
	return len;
}

bool
mg_text_is_utf8(const char *text)
{
	for (size_t len; *text != '\0'; text += len)
	{
		len = character_length(text);
		if (len == 0)
			return false;
	}
	return true;
}

void
mg_text_to_utf8(const char *text, char *to, size_t cap)
{
	size_t		n = 0;

	while (*text != '\0')
	{
		size_t		len = character_length(text);

		if (n + (len > 0 ? len : 2) >= cap)
			break;
		if (len > 0)
		{
			memcpy(to + n, text, len);
			n += len;
			text += len;
		}
		else
		{
			unsigned char byte = (unsigned char) *text++;

			to[n++] = (char) (0xC0 | byte >> 6);
			to[n++] = (char) (0x80 | (byte & 0x3F));
		}
	}
	to[n] = '\0';
}

bool
mg_text_begins_with(const char *text, const char *lower)
{
	for (; *lower != '\0'; text++, lower++)
		if ((*text >= 'A' && *text <= 'Z' ? *text - 'A' + 'a' : *text) != *lower)
			return false;
	return true;
}
