-- One line for each object that users have made in this database, and for each role. Objects with lower ids come with the engine.
WITH own_schema AS (
    SELECT oid, nspname FROM pg_namespace WHERE nspname !~ '^(pg_|information_schema$)'
), relation AS (
    SELECT c.oid, c.relkind, c.relacl, concat_ws('.', current_database(), nspname, relname) AS name
      FROM pg_class c JOIN own_schema n ON n.oid = relnamespace
     -- pg_upgrade leaves out an index whose creation has failed.
     WHERE NOT EXISTS (SELECT FROM pg_index WHERE indexrelid = c.oid AND NOT (indisvalid AND indisready))
)
SELECT 'relation ' || name FROM relation
UNION ALL
SELECT concat('column ', name, '.', attname) FROM relation r JOIN pg_attribute ON attrelid = r.oid
 WHERE attnum > 0 AND NOT attisdropped AND relkind IN ('r', 'p', 'f', 'c')
UNION ALL
SELECT concat('constraint ', conname, ' on ', name) FROM relation r JOIN pg_constraint ON conrelid = r.oid WHERE conparentid = 0
UNION ALL
SELECT concat('trigger ', tgname, ' on ', name) FROM relation r JOIN pg_trigger ON tgrelid = r.oid WHERE NOT tgisinternal
UNION ALL
SELECT concat('policy ', polname, ' on ', name) FROM relation r JOIN pg_policy ON polrelid = r.oid
UNION ALL
SELECT concat('grant ', privilege_type, ' on ', name, ' to ', nullif(grantee, 0)::regrole) FROM relation r, aclexplode(relacl)
 WHERE grantee <> grantor
UNION ALL
SELECT concat('sequence ', name, ' at ', pg_sequence_last_value(oid)) FROM relation WHERE relkind = 'S'
UNION ALL
SELECT concat('routine ', current_database(), '.', nspname, '.', proname, '/', pronargs)
  FROM pg_proc JOIN own_schema n ON n.oid = pronamespace
UNION ALL
SELECT concat('subscription ', subname, ' of ', name, CASE WHEN subenabled THEN ', enabled' END)
  FROM relation r JOIN pg_subscription_rel ON srrelid = r.oid JOIN pg_subscription s ON s.oid = srsubid
UNION ALL
-- Eight digits of a digest of the salted hash show a change, and tell nothing about the password.
SELECT concat('role ', rolname, CASE WHEN rolcanlogin THEN ' with login ' || left(md5(coalesce(rolpassword, '')), 8) END)
  FROM pg_authid WHERE oid >= 16384
UNION ALL
SELECT concat('role ', member::regrole, ' in ', roleid::regrole) FROM pg_auth_members WHERE member >= 16384
