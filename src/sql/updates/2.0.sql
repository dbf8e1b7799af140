
-- Changes of 2.0 that CREATE OR REPLACE cannot make.  They run in the update from each release, so
-- an object that they drop may not exist.

DROP FUNCTION IF EXISTS mgrepl.convert_copy_all(regclass), mgrepl.fill_reference(regclass, text),
    mgrepl.move_copy_insert(record, integer[], text, text);
