
-- These functions have successors with a further column, which CREATE OR REPLACE cannot add.
DROP FUNCTION IF EXISTS mgrepl.activity_rows(), mgrepl.conflict_rows(), mgrepl.conflict_count_rows(),
    mgrepl.lock_rows(), mgrepl.skipped_writeset_rows(), mgrepl.verify_finding_rows();
