-- This is no numbered step: src/indexes.rs runs it at each start, and around each step. It waits for no lock, because
-- a prepared transaction keeps its locks until sink and resolver run.
DO $$
DECLARE
    keyless regclass;
BEGIN
    FOR keyless IN
        SELECT oid FROM pg_class
        WHERE relnamespace = '@schema@'::regnamespace AND relname = ANY ('{@tables@}') AND relkind = 'r'
          AND relreplident = 'd' AND pg_has_role(relowner, 'USAGE')
          AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = pg_class.oid AND indisprimary)
    LOOP
        BEGIN
            EXECUTE format('LOCK %1$s NOWAIT; ALTER TABLE %1$s REPLICA IDENTITY FULL', keyless);
        EXCEPTION WHEN lock_not_available THEN
        END;
    END LOOP;
END $$;
