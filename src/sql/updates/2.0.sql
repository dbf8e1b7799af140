
-- Changes of 2.0 that CREATE OR REPLACE cannot make.  They run in the update from each release, so
-- an object that they drop may not exist.
