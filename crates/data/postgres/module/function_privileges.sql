-- Gives rds_superuser the functions that RDS leaves to its master user, and closes orafce's functions for the host's files:
-- pg_write_all_data could open a folder to them. Both count as initial privileges, or dumps would have them.
-- Runs as the administrator, in each database at a start and after each statement about an extension.
DO $do$ DECLARE found record; BEGIN
    FOR found IN
        SELECT p.oid, p.oid::regprocedure AS name, e.extname
          FROM pg_catalog.pg_proc p
          LEFT JOIN pg_catalog.pg_depend d ON d.objid = p.oid AND d.classid = p.tableoid AND d.deptype = 'e'
          LEFT JOIN pg_catalog.pg_extension e ON e.oid = d.refobjid
         WHERE CASE
            WHEN e.extname = 'orafce' THEN p.prosrc ~ '^utl_file_' AND has_function_privilege('public', p.oid, 'EXECUTE')
            WHEN e.extname IN ('amcheck', 'pg_cron', 'pg_stat_statements', 'pg_walinspect')
              OR p.oid < 16384 AND p.proname ~
                 '^pg_(hba_file_rules|reload_conf|replication_origin_.*|show_replication_origin_status|stat_reset.*|switch_wal)$'
            THEN NOT has_function_privilege('rds_superuser', p.oid, 'EXECUTE') END
    LOOP
        EXECUTE format(CASE found.extname WHEN 'orafce' THEN 'REVOKE ALL ON FUNCTION %s FROM PUBLIC'
                                          ELSE 'GRANT EXECUTE ON FUNCTION %s TO rds_superuser' END, found.name);
        DELETE FROM pg_catalog.pg_init_privs WHERE objoid = found.oid AND classoid = 'pg_catalog.pg_proc'::regclass;
        INSERT INTO pg_catalog.pg_init_privs
            SELECT oid, tableoid, 0, CASE WHEN found.extname IS NULL THEN 'i' ELSE 'e' END::"char", proacl
              FROM pg_catalog.pg_proc WHERE oid = found.oid;
    END LOOP;
END $do$;
