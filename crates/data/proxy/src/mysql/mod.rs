//! The protocol of MySQL and MariaDB. A client sends one command and reads its response, so a session is sequential.

mod account_fingerprint;
mod command_execution;
mod connection;
mod diagnostics;
mod login;
mod packet;
mod prepared_statements;
mod query_effects;
mod response;
mod serve;
mod session_transfer;
#[cfg(test)]
mod tests;
mod variables;

pub(crate) use connection::MysqlConnection;
pub(crate) use packet::refusal;
