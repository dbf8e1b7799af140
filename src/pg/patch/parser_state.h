/*
 * pg/patch/parser_state.h - tells a type's input function that the parser has called it.
 *
 * While the parser reads a constant, its innermost error context callback reports the constant's
 * position.  The argument of that callback leads to the ParseState.
 *
 * Probe: parser_state.
 */
#ifndef MGREPL_PATCH_PARSER_STATE_H
#define MGREPL_PATCH_PARSER_STATE_H

#include "postgres.h"

#include "parser/parse_node.h"

/* Is the parser reading a constant?  If so, *parser receives its state, which can be NULL. */
extern bool mgrepl_parser_reads_constant(const ParseState **parser);

#endif							/* MGREPL_PATCH_PARSER_STATE_H */
