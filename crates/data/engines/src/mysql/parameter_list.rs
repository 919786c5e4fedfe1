//! What is known of each parameter: the list alone.

use super::catalogue::MysqlParameter;
use super::catalogue::ParameterKind::{self, Bool, Integer, Real, Word, Words};
use super::parameter_words::{
    CHARACTER_SETS, COLLATIONS, ISOLATION, LOG_OUTPUTS, SQL_MODES, TIME_ZONES,
};

const U32_MAX: u64 = 4_294_967_295;
const fn parameter(
    name: &'static str,
    dynamic: bool,
    kind: ParameterKind,
    description: &'static str,
) -> MysqlParameter {
    MysqlParameter {
        name,
        dynamic,
        kind,
        description,
    }
}

pub(super) const PARAMETERS: [MysqlParameter; 57] = [
    parameter(
        "binlog_format",
        true,
        Word(&["ROW"]),
        "The binary log format. Replicas and backups depend on row format.",
    ),
    parameter(
        "binlog_row_image",
        true,
        Word(&["FULL", "MINIMAL", "NOBLOB"]),
        "Which columns of a changed row are logged.",
    ),
    parameter(
        "character_set_client",
        true,
        Word(CHARACTER_SETS),
        "The character set of statements from clients that name none.",
    ),
    parameter(
        "character_set_connection",
        true,
        Word(CHARACTER_SETS),
        "The character set of literals from clients that name none.",
    ),
    parameter(
        "character_set_database",
        true,
        Word(CHARACTER_SETS),
        "The character set of connections without a database.",
    ),
    parameter(
        "character_set_filesystem",
        true,
        Word(CHARACTER_SETS),
        "The character set of file names in statements.",
    ),
    parameter(
        "character_set_results",
        true,
        Word(CHARACTER_SETS),
        "The character set of results for clients that name none.",
    ),
    parameter(
        "character_set_server",
        true,
        Word(CHARACTER_SETS),
        "The server's default character set.",
    ),
    parameter(
        "collation_connection",
        true,
        Word(COLLATIONS),
        "The collation of literals from clients that name none.",
    ),
    parameter(
        "collation_server",
        true,
        Word(COLLATIONS),
        "The server's default collation.",
    ),
    parameter(
        "connect_timeout",
        true,
        Integer(2, 31_536_000),
        "Seconds to wait for a connect packet.",
    ),
    parameter("event_scheduler", true, Bool, "Whether events run."),
    parameter(
        "explicit_defaults_for_timestamp",
        true,
        Bool,
        "Whether TIMESTAMP columns have no defaults of their own.",
    ),
    parameter(
        "ft_min_word_len",
        false,
        Integer(1, 84),
        "The shortest word in full-text indexes of MyISAM.",
    ),
    parameter(
        "general_log",
        true,
        Bool,
        "Whether all statements are logged.",
    ),
    parameter(
        "group_concat_max_len",
        true,
        Integer(4, U32_MAX),
        "The longest result of GROUP_CONCAT(), in bytes.",
    ),
    parameter(
        "innodb_autoinc_lock_mode",
        false,
        Integer(0, 2),
        "How AUTO_INCREMENT values are locked.",
    ),
    parameter(
        "innodb_buffer_pool_size",
        false,
        Integer(5_242_880, u64::MAX >> 1),
        "Bytes of memory for InnoDB's pages.",
    ),
    parameter(
        "innodb_flush_log_at_trx_commit",
        true,
        Word(&["1"]),
        "When the log is synced: with each commit.",
    ),
    parameter(
        "innodb_ft_min_token_size",
        false,
        Integer(0, 16),
        "The shortest word in full-text indexes of InnoDB.",
    ),
    parameter(
        "innodb_io_capacity",
        true,
        Integer(100, U32_MAX),
        "Operations a second that InnoDB may use in the background.",
    ),
    parameter(
        "innodb_io_capacity_max",
        true,
        Integer(100, U32_MAX),
        "Operations a second that InnoDB may use when flushing lags behind.",
    ),
    parameter(
        "innodb_lock_wait_timeout",
        true,
        Integer(1, 1_073_741_824),
        "Seconds that a transaction waits for a row lock.",
    ),
    parameter(
        "innodb_print_all_deadlocks",
        true,
        Bool,
        "Whether all deadlocks are logged.",
    ),
    parameter(
        "innodb_strict_mode",
        true,
        Bool,
        "Whether InnoDB gives errors for conditions that are warnings otherwise.",
    ),
    parameter(
        "interactive_timeout",
        true,
        Integer(1, 31_536_000),
        "Seconds that an interactive connection may be idle.",
    ),
    parameter(
        "join_buffer_size",
        true,
        Integer(128, U32_MAX),
        "Bytes for joins without an index.",
    ),
    parameter(
        "local_infile",
        true,
        Bool,
        "Whether LOAD DATA LOCAL is allowed.",
    ),
    parameter(
        "lock_wait_timeout",
        true,
        Integer(1, 31_536_000),
        "Seconds that a statement waits for a metadata lock.",
    ),
    parameter(
        "log_bin_trust_function_creators",
        true,
        Bool,
        "Whether functions are not checked for what the binary log needs.",
    ),
    parameter(
        "log_output",
        true,
        Words(LOG_OUTPUTS),
        "Where slow queries and statements are logged: in files, in tables of the schema mysql, or nowhere.",
    ),
    parameter(
        "log_queries_not_using_indexes",
        true,
        Bool,
        "Whether queries without an index are slow queries.",
    ),
    parameter(
        "long_query_time",
        true,
        Real(0, 31_536_000),
        "Seconds above which a query counts as slow.",
    ),
    parameter(
        "lower_case_table_names",
        false,
        Integer(0, 1),
        "Whether names of tables are kept in lower case. It has to be set when an instance is created.",
    ),
    parameter(
        "max_allowed_packet",
        true,
        Integer(1_024, 1_073_741_824),
        "The largest packet, in bytes.",
    ),
    parameter(
        "max_connect_errors",
        true,
        Integer(1, U32_MAX),
        "Interrupted connections after which a host is blocked.",
    ),
    parameter(
        "max_connections",
        true,
        Integer(10, 100_000),
        "Maximum number of simultaneous connections.",
    ),
    parameter(
        "max_heap_table_size",
        true,
        Integer(16_384, U32_MAX),
        "The largest table in memory, in bytes.",
    ),
    parameter(
        "max_prepared_stmt_count",
        true,
        Integer(0, 1_048_576),
        "Prepared statements of all connections.",
    ),
    parameter(
        "max_user_connections",
        true,
        Integer(0, U32_MAX),
        "Maximum number of simultaneous connections of one account; 0 for no limit.",
    ),
    parameter(
        "net_read_timeout",
        true,
        Integer(1, 31_536_000),
        "Seconds to wait for more data.",
    ),
    parameter(
        "net_write_timeout",
        true,
        Integer(1, 31_536_000),
        "Seconds to wait for a block to be written.",
    ),
    parameter(
        "performance_schema",
        false,
        Bool,
        "Whether the Performance Schema is enabled.",
    ),
    parameter(
        "read_buffer_size",
        true,
        Integer(8_192, 2_147_479_552),
        "Bytes for a sequential scan.",
    ),
    parameter(
        "read_rnd_buffer_size",
        true,
        Integer(1, 2_147_483_647),
        "Bytes for reading rows in the order of a sort.",
    ),
    parameter(
        "require_secure_transport",
        true,
        Bool,
        "Whether connections without TLS are refused.",
    ),
    parameter(
        "slow_query_log",
        true,
        Bool,
        "Whether slow queries are logged.",
    ),
    parameter(
        "sort_buffer_size",
        true,
        Integer(1_024, U32_MAX),
        "Bytes for a sort.",
    ),
    parameter(
        "sql_mode",
        true,
        Words(SQL_MODES),
        "The server's SQL modes, with commas between them.",
    ),
    parameter(
        "sync_binlog",
        true,
        Word(&["1"]),
        "After how many commits the binary log is synced.",
    ),
    parameter(
        "table_definition_cache",
        true,
        Integer(400, 2_097_152),
        "Definitions of tables that are kept.",
    ),
    parameter(
        "table_open_cache",
        true,
        Integer(10, 1_048_576),
        "Open tables that are kept.",
    ),
    parameter(
        "thread_cache_size",
        true,
        Integer(0, 16_384),
        "Threads that are kept for the next connections.",
    ),
    parameter(
        "time_zone",
        true,
        Word(TIME_ZONES),
        "The server's time zone.",
    ),
    parameter(
        "tmp_table_size",
        true,
        Integer(1_024, U32_MAX),
        "The largest temporary table in memory, in bytes.",
    ),
    parameter(
        "transaction_isolation",
        true,
        Word(ISOLATION),
        "The transaction isolation level.",
    ),
    parameter(
        "wait_timeout",
        true,
        Integer(1, 31_536_000),
        "Seconds that a connection may be idle.",
    ),
];

/// What MySQL has besides.
pub(super) const OF_MYSQL: [MysqlParameter; 1] = [parameter(
    "max_execution_time",
    true,
    Integer(0, U32_MAX),
    "Milliseconds after which a SELECT is ended; 0 for no limit.",
)];
