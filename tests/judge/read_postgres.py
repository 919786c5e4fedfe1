"""Reads the contents of a PostgreSQL server. Things go by their names: object ids need not be equal."""

import psycopg

from .things import Prepared, Rows, Sequence, Unlogged, Unreadable

# Databases and roles may have settings of their own that change how values are written.
_SETTINGS = """
    set search_path = pg_catalog; set timezone = 'UTC'; set datestyle = 'ISO, YMD'; set intervalstyle = 'postgres';
    set extra_float_digits = 3; set bytea_output = 'hex'; set lc_monetary = 'C'; set statement_timeout = '120s';
    set row_security = off; set quote_all_identifiers = off; set jit = off
"""
# Queries that are sent together hold their locks together.
_AT_ONCE_MAX = 50
# Objects with lower ids come with the engine.
_OWN = "oid >= 16384"


def _in_own_schema(alias, column):
    return f"{alias}.{_OWN} and {alias}.{column}::regnamespace::text !~ '^(pg_|information_schema$)'"


_RELATIONS = f"(select * from pg_class c where {_in_own_schema('c', 'relnamespace')})"

# The first column of each query names a thing, and the others are its value.
# A grant that is revoked again leaves the default rights written out.
_OF_SERVER = {
    "database": """
        select datname, datdba::regrole, pg_encoding_to_char(encoding), datcollate, datctype, datistemplate,
            datallowconn, datconnlimit, coalesce(datacl, acldefault('d', datdba)),
            shobj_description(oid, 'pg_database'),
            to_jsonb(d) ->> 'datlocprovider', to_jsonb(d) ->> 'daticulocale', to_jsonb(d) ->> 'datlocale'
        from pg_database d where datname <> 'rdsadmin'""",
    "account": """
        select rolname, rolsuper, rolinherit, rolcreaterole, rolcreatedb, rolcanlogin, rolreplication, rolconnlimit,
            rolvaliduntil, rolbypassrls, shobj_description(oid, 'pg_authid') from pg_roles""",
    "membership": """
        select concat(member::regrole, ' in ', roleid::regrole, ' by ', grantor::regrole),
            to_jsonb(m) - array['oid', 'member', 'roleid', 'grantor'] from pg_auth_members m""",
    "settings": """
        select concat(coalesce(datname, 'all'), ' for ', coalesce(rolname, 'all')), setconfig from pg_db_role_setting
        left join pg_database d on d.oid = setdatabase left join pg_roles r on r.oid = setrole""",
}

_OF_DATABASE = {
    "schema": """
        select nspname, nspowner::regrole, coalesce(nspacl, acldefault('n', nspowner))
        from pg_namespace where nspname !~ '^(pg_|information_schema$)'""",
    "relation": f"""
        select c.oid::regclass, relkind, relpersistence, relowner::regrole, reloptions, relreplident,
            coalesce(relacl, acldefault(case relkind when 'S' then 's' else 'r' end::"char", relowner)),
            relrowsecurity, relforcerowsecurity, relispopulated, pg_get_partkeydef(c.oid),
            pg_get_expr(relpartbound, c.oid),
            array(select inhparent::regclass from pg_inherits where inhrelid = c.oid order by inhseqno)
        from {_RELATIONS} c where relkind not in ('i', 'I')""",
    "columns": f"""
        select c.oid::regclass, string_agg(concat_ws(' ', attname, format_type(atttypid, atttypmod), attnotnull,
            nullif(attcollation, 0)::regcollation, pg_get_expr(adbin, adrelid), attidentity, attgenerated, attstorage,
            attcompression, attstattarget, attoptions, attacl), E'\\n' order by attnum)
        from {_RELATIONS} c join pg_attribute on attrelid = c.oid and attnum > 0 and not attisdropped
        left join pg_attrdef on (adrelid, adnum) = (attrelid, attnum) where relkind not in ('i', 'I') group by c.oid""",
    "index": f"""
        select c.oid::regclass, pg_get_indexdef(c.oid), indisvalid, indisclustered, indisreplident
        from {_RELATIONS} c join pg_index on indexrelid = c.oid""",
    "constraint": f"""
        select concat(conname, ' on ', nullif(conrelid, 0)::regclass, nullif(contypid, 0)::regtype),
            pg_get_constraintdef(c.oid) from pg_constraint c where {_in_own_schema("c", "connamespace")}""",
    "view": f"select c.oid::regclass, pg_get_viewdef(c.oid) from {_RELATIONS} c where relkind in ('v', 'm')",
    "sequence": f"""
        select c.oid::regclass, seqtypid::regtype, seqstart, seqincrement, seqmin, seqmax, seqcache, seqcycle
        from {_RELATIONS} c join pg_sequence on seqrelid = c.oid""",
    "routine": f"""
        select p.oid::regprocedure, proowner::regrole, proacl, case prokind when 'a' then
            (select concat_ws(' ', aggtransfn, aggfinalfn, agginitval) from pg_aggregate where aggfnoid = p.oid)
            else pg_get_functiondef(p.oid) end
        from pg_proc p where {_in_own_schema("p", "pronamespace")}""",
    "trigger": f"""
        select concat(tgname, ' on ', c.oid::regclass), pg_get_triggerdef(t.oid), tgenabled
        from {_RELATIONS} c join pg_trigger t on tgrelid = c.oid where not tgisinternal""",
    "event trigger": "select evtname, evtevent, evtfoid::regproc, evtenabled, evttags from pg_event_trigger",
    "rule": f"""
        select concat(rulename, ' on ', c.oid::regclass), pg_get_ruledef(r.oid), ev_enabled
        from {_RELATIONS} c join pg_rewrite r on ev_class = c.oid where rulename <> '_RETURN'""",
    "policy": """
        select concat(policyname, ' on ', schemaname, '.', tablename), permissive, roles, cmd, qual, with_check
        from pg_policies where schemaname !~ '^pg_'""",
    "type": f"""
        select t.oid::regtype, typtype, typowner::regrole, typacl, format_type(typbasetype, typtypmod), typnotnull,
            typdefault, array(select enumlabel from pg_enum where enumtypid = t.oid order by enumsortorder),
            (select rngsubtype::regtype from pg_range where rngtypid = t.oid)
        from pg_type t where {_in_own_schema("t", "typnamespace")} and typrelid = 0 and typcategory <> 'A'""",
    "collation": f"""
        select c.oid::regcollation, to_jsonb(c) - array['oid', 'collnamespace', 'collowner', 'collversion']
        from pg_collation c where {_in_own_schema("c", "collnamespace")}""",
    "operator": f"select o.oid::regoperator, oprcode from pg_operator o where {_in_own_schema('o', 'oprnamespace')}",
    "cast": f"""
        select concat(castsource::regtype, ' to ', casttarget::regtype), castfunc::regproc, castcontext, castmethod
        from pg_cast where {_OWN}""",
    "statistics": f"""
        select concat(stxname, ' on ', c.oid::regclass), pg_get_statisticsobjdef(s.oid)
        from {_RELATIONS} c join pg_statistic_ext s on stxrelid = c.oid""",
    "text search": f"""
        select c.oid::regconfig, array(select concat(maptokentype, ' ', mapdict::regdictionary) from pg_ts_config_map
            where mapcfg = c.oid order by maptokentype, mapseqno) from pg_ts_config c where {_OWN}""",
    "extension": "select extname, extversion, extnamespace::regnamespace from pg_extension",
    "foreign server": "select srvname, srvowner::regrole, srvoptions, srvacl from pg_foreign_server",
    "publication": """
        select pubname, pubowner::regrole, to_jsonb(p) - array['oid', 'pubowner'],
            array(select prrelid::regclass::text from pg_publication_rel where prpubid = p.oid order by 1)
        from pg_publication p""",
    "default privileges": """
        select concat(defaclrole::regrole, ' in ', defaclnamespace::regnamespace, ' on ', defaclobjtype), defaclacl
        from pg_default_acl""",
    "comment": """
        select concat(type, ' ', identity), description
        from (select * from pg_description where objoid >= 16384 offset 0) d,
            pg_identify_object(classoid, objoid, objsubid) where coalesce(schema, '') !~ '^pg_'""",
    "owner of large object": "select oid, lomowner::regrole, lomacl from pg_largeobject_metadata",
}


def read(database):
    """The contents of every database that takes connections, and what belongs to the whole server."""
    with _connect(database) as connection:
        found = _definitions(connection, _OF_SERVER, "")
        for (name,) in connection.execute("select gid from pg_prepared_xacts"):
            found[f"transaction {name}"] = Prepared()
        (follows,) = connection.execute("select pg_is_in_recovery()").fetchone()
        opened = """
            select datname, has_database_privilege(oid, 'connect') from pg_database
            where datallowconn and datname <> 'rdsadmin'"""
        databases = connection.execute(opened).fetchall()
    for name, may_connect in databases:
        if not may_connect:
            found[f"contents of {name}"] = Unreadable("42501", "the master user may not connect")
            continue
        with _connect(database, dbname=name) as connection:
            found |= _definitions(connection, _OF_DATABASE, f"{name}.") | _data(connection, name, follows)
    return found


def _connect(database, **changes):
    connection = database.connect(client_encoding="utf8", prepare_threshold=None, **changes)
    connection.execute(_SETTINGS)
    return connection


def _definitions(connection, queries, prefix):
    found = {}
    for kind, cursor in zip(queries, connection.execute("; ".join(queries.values())).results(), strict=True):
        # The server's own text of each value: the driver's types cannot hold all, such as the time `infinity`.
        result = cursor.pgresult
        for row in range(result.ntuples):
            name, *values = ((result.get_value(row, column) or b"").decode() for column in range(result.nfields))
            found[f"{kind} {prefix}{name}"] = " | ".join(values)
    return found


def _data(connection, database, follows):
    stored = f"""
        select c.oid::regclass::text, relpersistence = 'u', seqincrement, seqstart
        from {_RELATIONS} c left join pg_sequence on seqrelid = c.oid
        where relkind in ('r', 'm', 'S') and relispopulated"""
    # By the name of each thing: its query with what makes a value of the answer, and an unlogged one's first value.
    questions, initial = {}, {}
    for relation, is_unlogged, step, start in connection.execute(stored).fetchall():
        name = f"{'counter' if step else 'rows'} {database}.{relation}"
        if is_unlogged:
            initial[name] = Sequence(start, step) if step else Rows(0, "0")
        if not (is_unlogged and follows):
            questions[name] = _of_sequence(relation, step) if step else _of_rows(relation)
    for (number,) in connection.execute("select oid from pg_largeobject_metadata").fetchall():
        query = f"select length(bytes), md5(bytes) from lo_get({number}) bytes"
        questions[f"large object {database}.{number}"] = query, "{} bytes ({})".format
    found = dict(zip(questions, _answers(connection, list(questions.values())), strict=True))
    for name, first in initial.items():
        value = found.get(name)
        found[name] = value if isinstance(value, Unreadable) else Unlogged(value, is_initial=value in (None, first))
    return found


def _of_rows(table):
    # A sum needs no sort, and unlike an exclusive or it counts equal rows.
    digest = "coalesce(sum(('x' || left(md5(row(t.*)::text), 15))::bit(60)::bigint), 0)::text"
    return f"select count(*), {digest} from only {table} t", Rows


def _of_sequence(name, step):
    def value(last, is_called):
        return Unreadable("02000", "it has no row") if last is None else Sequence(last + step * is_called, step)

    return f"select max(last_value), bool_and(is_called) from {name}", value


def _answers(connection, questions):
    """One value for each question. Several are sent at once, as the way to the server takes longer than most."""
    if len(questions) <= _AT_ONCE_MAX:
        try:
            results = connection.execute("; ".join(query for query, _ in questions)).results() if questions else ()
            return [make(*cursor.fetchone()) for (_, make), cursor in zip(questions, results, strict=True)]
        except psycopg.errors.InsufficientPrivilege as error:
            if len(questions) == 1:
                return [Unreadable(error.sqlstate, str(error))]
    half = len(questions) // 2
    return _answers(connection, questions[:half]) + _answers(connection, questions[half:])
