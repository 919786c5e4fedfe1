//! The protocol of MySQL and MariaDB. A client sends one command and reads its response, so a session is sequential.

mod account_fingerprint;
mod client_handshake;
mod command_execution;
mod diagnostics;
mod packet;
mod prepared_statements;
mod query_effects;
mod response;
mod serve;
mod server_connection;
mod session_transfer;
#[cfg(test)]
mod tests;
mod variables;

pub(crate) use packet::refusal;
pub(crate) use server_connection::MysqlServerConnection;
