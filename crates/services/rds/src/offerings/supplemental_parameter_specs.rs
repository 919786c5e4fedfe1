//! Parameters that no server describes: RDS's own, options without a variable, and those of the libraries that RDS lets one
//! preload. Where such a library is not loaded, its parameters are without effect, as in RDS.
//!
//! From the extensions' manuals; numbers are in the parameter's own unit.

use crate::offerings::{
    EngineProgram, FORCE_SSL, LOGICAL_REPLICATION, ParameterApplyTiming, ParameterSpec,
};

/// The type and allowed values of a parameter that RDS adds to those of the engine.
pub(super) enum RdsSpecificParameterType {
    Bool,
    Integer(&'static str, &'static str),
    Real(&'static str, &'static str),
    Word(&'static [&'static str]),
    /// The parameter's value is a comma-separated list of these words.
    Words(&'static [&'static str]),
    Text,
}

use ParameterApplyTiming::{Reload, Start};
use RdsSpecificParameterType::{Bool, Integer, Real, Text, Word, Words};

const INT_MAX: &str = "2147483647";
const LEVELS: &[&str] = &[
    "debug5", "debug4", "debug3", "debug2", "debug1", "info", "notice", "warning", "log",
];
const AUTOVACUUM_LEVELS: &[&str] = &[
    "disabled", "debug5", "debug4", "debug3", "debug2", "debug1", "info", "notice", "warning",
    "error", "log", "fatal", "panic",
];
const AUDITED: &[&str] = &[
    "all",
    "none",
    "ddl",
    "function",
    "misc",
    "misc_set",
    "read",
    "role",
    "write",
    "-ddl",
    "-function",
    "-misc",
    "-misc_set",
    "-read",
    "-role",
    "-write",
];

pub(super) type AddedParameter = (
    &'static str,
    ParameterApplyTiming,
    RdsSpecificParameterType,
    &'static str,
    &'static str,
);

#[rustfmt::skip]
pub(super) const ADDED: [AddedParameter; 58] = [
    ("auto_explain.log_analyze", Reload, Bool, "0", "Logs actual run times, not only the plan."),
    ("auto_explain.log_buffers", Reload, Bool, "0", "Logs the use of buffers."),
    ("auto_explain.log_format", Reload, Word(&["text", "xml", "json", "yaml"]), "text", "The format of logged plans."),
    ("auto_explain.log_level", Reload, Word(LEVELS), "log", "The level that plans are logged at."),
    ("auto_explain.log_min_duration", Reload, Integer("-1", INT_MAX), "-1", "Milliseconds above which plans are logged."),
    ("auto_explain.log_nested_statements", Reload, Bool, "0", "Logs plans of statements within functions."),
    ("auto_explain.log_settings", Reload, Bool, "0", "Logs settings that change plans."),
    ("auto_explain.log_timing", Reload, Bool, "1", "Logs the time of each node."),
    ("auto_explain.log_triggers", Reload, Bool, "0", "Logs triggers."),
    ("auto_explain.log_verbose", Reload, Bool, "0", "Logs verbose plans."),
    ("auto_explain.log_wal", Reload, Bool, "0", "Logs the use of the write-ahead log."),
    ("auto_explain.sample_rate", Reload, Real("0", "1"), "1", "The share of statements that is sampled."),
    ("cron.database_name", Start, Text, "postgres", "The database that has pg_cron's tables."),
    ("cron.log_min_messages", Reload, Word(LEVELS), "warning", "The lowest level that pg_cron logs."),
    ("cron.log_run", Start, Bool, "1", "Keeps each run in cron.job_run_details."),
    ("cron.log_statement", Start, Bool, "1", "Logs each statement before it runs."),
    ("cron.max_running_jobs", Start, Integer("0", "5000"), "5", "How many jobs run at the same time."),
    ("cron.use_background_workers", Start, Bool, "1", "Runs jobs in the server instead of over connections."),
    ("pg_hint_plan.debug_print", Reload, Word(&["off", "on", "detailed", "verbose"]), "off", "Logs how hints were used."),
    ("pg_hint_plan.enable_hint", Reload, Bool, "1", "Takes hints."),
    ("pg_hint_plan.enable_hint_table", Reload, Bool, "0", "Takes hints from the table of hints."),
    ("pg_hint_plan.message_level", Reload, Word(LEVELS), "log", "The level of messages about hints."),
    ("pg_hint_plan.parse_messages", Reload, Word(LEVELS), "info", "The level of messages about wrong hints."),
    ("pg_partman_bgw.analyze", Reload, Bool, "0", "Analyzes a table that got a partition."),
    ("pg_partman_bgw.dbname", Reload, Text, "", "The databases whose partitions are maintained."),
    ("pg_partman_bgw.interval", Reload, Integer("1", INT_MAX), "3600", "Seconds between two rounds of maintenance."),
    ("pg_partman_bgw.jobmon", Reload, Bool, "1", "Records maintenance rounds with pg_jobmon."),
    ("pg_partman_bgw.role", Reload, Text, "", "The role that maintains partitions."),
    ("pg_prewarm.autoprewarm", Start, Bool, "1", "Reloads the previous contents of the buffers at startup."),
    ("pg_prewarm.autoprewarm_interval", Reload, Integer("0", "2147483"), "300", "Seconds between two dumps of the list of buffered blocks."),
    ("pg_stat_statements.max", Start, Integer("100", INT_MAX), "5000", "How many statements are kept."),
    ("pg_stat_statements.save", Reload, Bool, "1", "Keeps statistics across a restart."),
    ("pg_stat_statements.track", Reload, Word(&["none", "top", "all"]), "top", "Which statements are counted."),
    ("pg_stat_statements.track_planning", Reload, Bool, "0", "Counts planning, too."),
    ("pg_stat_statements.track_utility", Reload, Bool, "1", "Counts utility statements, too."),
    ("pgaudit.log", Reload, Words(AUDITED), "none", "Which classes of statements are audited."),
    ("pgaudit.log_catalog", Reload, Bool, "1", "Audits statements on the system catalog, too."),
    ("pgaudit.log_level", Reload, Word(LEVELS), "log", "The level of audit records."),
    ("pgaudit.log_parameter", Reload, Bool, "0", "Audits the statement's parameters."),
    ("pgaudit.log_parameter_max_size", Reload, Integer("0", "1073741823"), "0", "Bytes above which a parameter is left out."),
    ("pgaudit.log_relation", Reload, Bool, "0", "Writes a record for each relation."),
    ("pgaudit.log_rows", Reload, Bool, "0", "Audits the number of rows."),
    ("pgaudit.log_statement", Reload, Bool, "1", "Audits the statement's text."),
    ("pgaudit.log_statement_once", Reload, Bool, "0", "Writes a statement's text into its first record only."),
    ("pgaudit.role", Reload, Text, "", "The role whose privileges say which objects are audited."),
    ("plprofiler.collect_interval", Reload, Integer("0", "3600"), "10", "Seconds between two collections."),
    ("plprofiler.enabled", Reload, Bool, "0", "Profiles functions."),
    ("plprofiler.max_callgraphs", Start, Integer("0", "1000000"), "20000", "How many call graphs are kept."),
    ("plprofiler.max_functions", Start, Integer("0", "100000"), "2000", "How many functions are kept."),
    ("plprofiler.max_lines", Start, Integer("0", "10000000"), "200000", "How many lines are kept."),
    ("rds.accepted_password_auth_method", Reload, Word(&["scram", "md5+scram"]), "md5+scram", "The kinds of passwords that are accepted."),
    ("rds.adaptive_autovacuum", Reload, Bool, "1", "Tunes autovacuum near a wraparound."),
    (FORCE_SSL, Reload, Bool, "1", "Refuses connections that do not use TLS."),
    ("rds.force_autovacuum_logging_level", Reload, Word(AUTOVACUUM_LEVELS), "warning", "The level at which autovacuum logs."),
    ("rds.force_admin_logging_level", Reload, Word(AUTOVACUUM_LEVELS), "disabled", "The level at which the administrator's work is logged."),
    ("rds.log_retention_period", Reload, Integer("1440", "10080"), "4320", "Minutes for which logs are kept."),
    (LOGICAL_REPLICATION, Start, Bool, "0", "Adds the information that logical decoding needs to the write-ahead log."),
    ("rds.restrict_password_commands", Reload, Bool, "0", "Lets only members of rds_password set passwords."),
];

#[rustfmt::skip]
pub(super) const OF_MYSQL: [AddedParameter; 8] = [
    ("replicate_do_db", Reload, Text, "", "The only databases whose changes a read replica applies."),
    ("replicate_do_table", Reload, Text, "", "The only tables whose changes a read replica applies."),
    ("replicate_ignore_db", Reload, Text, "", "Databases whose changes a read replica skips."),
    ("replicate_ignore_table", Reload, Text, "", "Tables whose changes a read replica skips."),
    ("replicate_wild_do_table", Reload, Text, "", "Patterns of the only tables whose changes a read replica applies."),
    ("replicate_wild_ignore_table", Reload, Text, "", "Patterns of tables whose changes a read replica skips."),
    ("character-set-client-handshake", Start, Bool, "1", "Uses the character set that a client asks for."),
    ("skip-character-set-client-handshake", Start, Bool, "0", "Ignores the character set that a client asks for."),
];

/// The specifications of the parameters that RDS adds, in the form in which hosts report a server's own.
pub fn added_parameters(program: EngineProgram) -> impl Iterator<Item = ParameterSpec> {
    program
        .traits()
        .added_parameters
        .iter()
        .map(|(name, context, kind, default, description)| {
            let range = |min: &str, max: &str| Some((min.to_owned(), max.to_owned()));
            let (data_type, range, words): (_, _, &[&str]) = match kind {
                Bool => ("bool", None, &[]),
                Integer(min, max) => ("integer", range(min, max), &[]),
                Real(min, max) => ("real", range(min, max), &[]),
                Word(words) => ("enum", None, words),
                Words(words) => ("words", None, words),
                Text => ("string", None, &[]),
            };
            ParameterSpec {
                name: (*name).to_owned(),
                context: *context,
                data_type: data_type.to_owned(),
                range,
                allowed: words.iter().map(|word| (*word).to_owned()).collect(),
                default: (*default).to_owned(),
                description: (*description).to_owned(),
            }
        })
}
