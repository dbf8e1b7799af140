/*
 * core/text.h - text that people type or save with an editor: encodings and byte order marks.
 *
 * These functions do not depend on the locale.
 */
#ifndef MG_CORE_TEXT_H
#define MG_CORE_TEXT_H

#include <stdbool.h>
#include <stddef.h>

#define MG_TEXT_SPACE " \t\r\n"

/* Number of leading bytes that are white space, no-break spaces or UTF-8 byte order marks. */
extern size_t mg_text_indent(const char *text);

/* Length of the text without trailing white space and no-break spaces. */
extern size_t mg_text_trimmed_length(const char *text);

/* Returns NULL, or why the file that this line of fgets() comes from cannot be read. */
extern const char *mg_text_line_trouble(const char *line);

extern bool mg_text_is_utf8(const char *text);

/*
 * Copy the text, reading each byte that is not part of a UTF-8 character as Latin-1.  If the result
 * does not fit, it is truncated at a character boundary.
 */
extern void mg_text_to_utf8(const char *text, char *to, size_t cap);

/* Does the text begin with `lower`, ignoring the case of ASCII letters? */
extern bool mg_text_begins_with(const char *text, const char *lower);

#endif							/* MG_CORE_TEXT_H */
