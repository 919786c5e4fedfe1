"""The column types of MariaDB and MySQL, each with edge values and with expressions that are not deterministic."""

_WORDS = ("''", "'plain'", "'it''s'", "'trailing  '", "'Ünï'", "'a\\\\b\\n'", "left(uuid(), 20)", "left(user(), 20)")
_BYTES = ("x''", "x'00'", "x'00ff5c27'", "x'c328'", "unhex(left(sha2(rand(), 256), 16))")
_JSON = ("'{}'", "'[1, 2.50, null]'", """'{"a": {"b": "한"}, "k": 1}'""", "json_object('k', rand(), 'at', now(6))")

# Those that every storage engine has.
SHORT = {
    "tinyint": ("-128", "127", "0", "floor(rand() * 100)"),
    "smallint unsigned": ("0", "65535"),
    "mediumint": ("-8388608", "8388607"),
    "int unsigned zerofill": ("7", "4294967295", "connection_id()"),
    "bigint": ("-9223372036854775808", "9223372036854775807", "unix_timestamp()", "@@server_id"),
    "bigint unsigned": ("18446744073709551615", "uuid_short()", "last_insert_id()"),
    "decimal(65, 30)": ("0", "-0.000000000000000000000000000001", "12345678901234567890.5", "rand()"),
    "decimal(5, 2)": ("999.99", "-1.005"),
    "float": ("1.1", "-3.4e38", "1e-38", "rand()"),
    "double": ("0.1", "-1.7976931348623157e308", "-0e0", "rand()", "pi()"),
    "bit(1)": ("0", "1"),
    "bit(37)": ("b'101'", "137438953471"),
    "boolean": ("true", "false"),
    "date": ("'1000-01-01'", "'9999-12-31'", "'2024-02-29'", "curdate()"),
    "time(3)": ("'-838:59:59'", "'-00:00:00.001'", "curtime(3)"),
    "datetime": ("'2021-03-14 02:30:00'", "now()", "utc_timestamp()"),
    "datetime(6)": ("'9999-12-31 23:59:59.999999'", "now(6)", "sysdate(6)"),
    "timestamp(6) null": ("'1970-01-03 00:00:01'", "'2021-11-07 01:30:00.5'", "now(6)", "sysdate(6)"),
    "year": ("1901", "2155"),
    "char(30)": _WORDS,
    "char(100) character set utf8mb4": (*_WORDS, "'한글 😀'"),
    "varchar(40) character set latin1": _WORDS,
    "varchar(300) character set utf8mb4 collate utf8mb4_bin": (*_WORDS, "repeat('😀', 300)"),
    "varchar(40) character set utf16": (*_WORDS, "'한글 😀'"),
    "varchar(40) character set euckr": ("'한글'", "''"),
    "varchar(40)": _WORDS,
    "binary(8)": _BYTES,
    "varbinary(20)": _BYTES,
    "enum('low', 'high', '')": ("'low'", "'high'", "''", "2"),
    "set('a', 'b', 'c')": ("''", "'a,c'", "7"),
}
_LONG = {
    "tinytext": _WORDS,
    "text": (*_WORDS, "repeat(uuid(), 400)"),
    "longtext character set utf8mb4": (*_WORDS, "repeat('한', 30000)"),
    "blob": _BYTES,
    "mediumblob": (*_BYTES, "repeat(x'00ff', 40000)"),
    "json": _JSON,
    "point": ("point(1, 2)", "point(rand(), -0.5)"),
    "geometry": ("st_geomfromtext('linestring(0 0, 1 1)')", "st_geomfromtext('polygon((0 0, 1 0, 1 1, 0 0))')"),
}
_OF_MARIADB = {
    "uuid": ("uuid()", "'123e4567-e89b-12d3-a456-426655440000'"),
    "inet6": ("'::1'", "'2001:db8::ff'"),
    "inet4": ("'192.0.2.1'",),
    "text compressed": (*_WORDS, "repeat('abc', 2000)"),
}
ALL = {"mysql": SHORT | _LONG, "mariadb": SHORT | _LONG | _OF_MARIADB}

# Columns that a server fills by itself. The first follow from the statement's time, which the log has.
OF_THE_CLOCK = (
    "timestamp(6) not null default current_timestamp(6) on update current_timestamp(6)",
    "datetime(3) default current_timestamp(3)",
)
OF_CHANCE = (
    "char(36) default (uuid())",
    "double default (rand())",
    "bigint unsigned default (uuid_short())",
    "datetime(6) default (sysdate(6))",
    "varchar(200) default (user())",
)
OF_OTHER_COLUMNS = (
    "bigint as (n * 2) virtual",
    "bigint as (n + 1) stored",
    "date default (curdate())",
    "int default (n + 1)",
    "int invisible default 5",
)
