//! The SQL functions that Aurora adds to PostgreSQL, as far as they mean something here.
//!
//! The functions are in `pg_catalog`, as in Aurora. Dumps include only the privileges of that schema, so the functions have no
//! explicit grants. Their owner is the administrator, who is superuser.

/// SQL that installs the functions in each database of a cluster. Idempotent.
///
/// `aurora_inject_crash('instance')` kills the postmaster and all its processes at once, its own last: clients get no termination
/// message, and nothing is written any more. The program that does it runs as the engine's account, which reaches engines of this
/// node and nothing of Quorate's. So what AWS calls the dispatcher, here the mount, is killed by the node's agent, for which a
/// file is left (`agent/crash`). No part of the command comes from the caller.
pub(super) const AURORA_FUNCTIONS: &str = r"
    CREATE OR REPLACE FUNCTION pg_catalog.aurora_version() RETURNS text
        LANGUAGE sql STABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $body$
        SELECT split_part(current_setting('server_version'), ' ', 1)
    $body$;
    CREATE OR REPLACE FUNCTION pg_catalog.aurora_db_instance_identifier() RETURNS text
        LANGUAGE sql STABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $body$
        SELECT current_setting('aurora.instance')
    $body$;
    CREATE OR REPLACE FUNCTION pg_catalog.aurora_replica_status(
        OUT server_id text, OUT session_id text, OUT durable_lsn bigint, OUT highest_lsn_rcvd bigint,
        OUT current_read_lsn bigint, OUT cur_replay_latency_in_usec bigint, OUT active_txns integer,
        OUT is_current boolean, OUT last_transport_error integer, OUT last_error_timestamp timestamptz,
        OUT last_update_timestamp timestamptz, OUT feedback_xmin xid, OUT feedback_epoch integer,
        OUT replica_lag_in_msec double precision, OUT log_stream_speed_in_kib_per_second double precision,
        OUT log_buffer_sequence_number bigint, OUT oldest_read_view_trx_id integer, OUT oldest_read_view_lsn bigint,
        OUT pending_read_ios bigint, OUT read_ios bigint, OUT iops integer, OUT cpu double precision) RETURNS SETOF record
        LANGUAGE sql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $body$
        WITH member AS (
            SELECT split_part(m, ' ', 1) AS name, split_part(m, ' ', 2) AS id, n = 1 AS writes
              FROM string_to_table(current_setting('aurora.members'), ',') WITH ORDINALITY AS t(m, n)
        )
        SELECT m.name, CASE WHEN m.writes THEN 'MASTER_SESSION_ID' ELSE m.id END,
               CASE WHEN m.writes AND NOT pg_is_in_recovery() THEN pg_wal_lsn_diff(pg_current_wal_flush_lsn(), '0/0')::bigint END,
               CASE WHEN NOT m.writes THEN pg_wal_lsn_diff(coalesce(r.write_lsn, own.received), '0/0')::bigint END,
               CASE WHEN NOT m.writes THEN pg_wal_lsn_diff(coalesce(r.replay_lsn, own.replayed), '0/0')::bigint END,
               (lag.seconds * 1000000)::bigint, NULL::integer, true, NULL::integer, NULL::timestamptz, now(),
               r.backend_xmin, NULL::integer, (lag.seconds * 1000)::double precision, NULL::double precision, NULL::bigint,
               NULL::integer, NULL::bigint, NULL::bigint, NULL::bigint, NULL::integer, NULL::double precision
          FROM member m
          LEFT JOIN pg_stat_replication r ON right(r.application_name, length(m.id)) = m.id AND NOT m.writes
          LEFT JOIN LATERAL (
              SELECT pg_last_wal_receive_lsn() AS received, pg_last_wal_replay_lsn() AS replayed
               WHERE m.name = current_setting('aurora.instance') AND pg_is_in_recovery()) own ON true
          LEFT JOIN LATERAL (
              SELECT extract(epoch FROM CASE
                  WHEN r.pid IS NOT NULL THEN coalesce(r.replay_lag, '0')
                  WHEN own.received = own.replayed THEN '0'
                  WHEN own.replayed IS NOT NULL THEN now() - pg_last_xact_replay_timestamp() END) AS seconds) lag ON true
    $body$;
    CREATE OR REPLACE FUNCTION pg_catalog.aurora_inject_crash(fault text) RETURNS void
        LANGUAGE plpgsql VOLATILE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $body$
    DECLARE
        postmaster integer;
        others text;
    BEGIN
        IF NOT pg_has_role(session_user, 'rds_superuser', 'MEMBER') THEN
            RAISE EXCEPTION 'permission denied for function aurora_inject_crash'
                USING ERRCODE = 'insufficient_privilege';
        END IF;
        IF lower(fault) NOT IN ('instance', 'dispatcher', 'node') THEN
            RAISE EXCEPTION 'unknown crash type: %', fault
                USING ERRCODE = 'invalid_parameter_value',
                      HINT = 'Use instance, dispatcher or node.';
        END IF;
        postmaster := split_part(pg_read_file('postmaster.pid'), chr(10), 1)::integer;
        SELECT string_agg(a.pid::text, ' ') INTO others
          FROM pg_stat_activity a WHERE a.pid <> pg_backend_pid();
        RAISE LOG 'a crash is injected: %', fault;
        IF lower(fault) <> 'instance' THEN
            EXECUTE format('COPY (SELECT %L) TO %L', lower(fault),
                           current_setting('data_directory') || '/quorate.crash');
            -- Until the connection breaks.
            PERFORM pg_sleep(60);
            RAISE EXCEPTION 'no crash came';
        END IF;
        EXECUTE format('COPY (SELECT 1) TO PROGRAM %L',
                       format('kill -9 %s %s %s', postmaster, others, pg_backend_pid()));
    END
    $body$;
    DO $do$ BEGIN
        IF to_regrole('rds_superuser') IS NOT NULL THEN
            REVOKE ALL ON FUNCTION pg_catalog.aurora_inject_crash(text) FROM rds_superuser;
        END IF;
    END $do$;
    UPDATE pg_catalog.pg_proc SET proacl = NULL
     WHERE oid = 'pg_catalog.aurora_inject_crash(text)'::regprocedure AND proacl IS NOT NULL;
";
