"""The column types of PostgreSQL, each with edge values and with expressions that are not deterministic."""

_WORDS = ("''", "'plain'", "'it''s'", "'trailing  '", "'Ünï'", "E'a\\\\b\\n'", "left(md5(random()::text), 20)")

ALL = {
    "smallint": ("-32768", "32767"),
    "integer": ("0", "pg_backend_pid()"),
    "bigint": ("9223372036854775807", "txid_current()"),
    "numeric": ("'NaN'", "1e-100", "12345678901234567890.50", "random()"),
    "real": ("1.1", "'-Infinity'", "random()"),
    "double precision": ("'-0'", "'NaN'", "1.7976931348623157e308", "random()"),
    "money": ("12.34", "-0.01"),
    "boolean": ("true", "random() < 0.5"),
    "char(30)": _WORDS,
    "varchar(40)": _WORDS,
    "text": (*_WORDS, "'한글 😀'", "repeat(gen_random_uuid()::text, 400)"),
    'text collate "C"': _WORDS,
    "bytea": ("''", "'\\x00ff'", "uuid_send(gen_random_uuid())"),
    "date": ("'4713-01-01 BC'", "'infinity'", "current_date"),
    "time": ("'24:00'", "localtime"),
    "timetz": ("'01:02:03+09'", "current_time"),
    "timestamp": ("'-infinity'", "localtimestamp"),
    "timestamptz": ("'2021-11-07 01:30:00.5'", "now()", "clock_timestamp()"),
    "interval": ("'1 year -2 days 3.5 seconds'", "clock_timestamp() - now()"),
    "uuid": ("gen_random_uuid()",),
    "json": ("""'{"a": 1,  "a": 2}'""", "to_json(now())"),
    "jsonb": ("'[1, 2.50, null]'", "jsonb_build_object('k', random())"),
    "xml": ("'<a b=\"1\">ü</a>'",),
    "inet": ("'192.0.2.1/24'", "'::1'"),
    "macaddr": ("'08:00:2b:01:02:03'",),
    "bit varying(9)": ("B''", "B'101'"),
    "integer[]": ("'{}'", "'[0:1]={1,NULL}'", "'{{1,2},{3,4}}'"),
    "text[]": ("""'{"a,b",""}'""", "array[md5(random()::text)]"),
    "point": ("'(1,2)'", "point(random(), 0)"),
    "polygon": ("'((0,0),(1,0),(1,1))'",),
    "int4range": ("'empty'", "'[1,)'"),
    "tstzmultirange": ("'{}'", "tstzmultirange(tstzrange(now(), null))"),
    "tsvector": ("to_tsvector('english', 'quick brown foxes')",),
    "pg_lsn": ("pg_current_wal_lsn()",),
}

# Columns that a server fills by itself.
FILLED = (
    "uuid default gen_random_uuid()",
    "float8 default random()",
    "timestamptz default clock_timestamp()",
    "timestamptz not null default now()",
    "bigserial",
    "bigint generated always as identity",
    "bigint generated always as (id * 2) stored",
    "text default 'the same for all'",
)
