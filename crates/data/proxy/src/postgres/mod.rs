//! PostgreSQL's protocol. Clients may pipeline, so a core without I/O (`session`) tracks the responses that are due.

mod connection;
mod login;
mod login_defaults;
mod message;
mod query_effects;
mod requests;
mod responses;
mod scram;
mod serve;
mod session;
mod session_report;
mod session_transfer;
mod statements;
#[cfg(test)]
mod tests;

pub(crate) use connection::PostgresConnection;
pub(crate) use message::refusal;
