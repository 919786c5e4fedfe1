//! PostgreSQL's protocol. Clients may pipeline, so a core without I/O (`session`) tracks the responses that are due.

mod client_startup;
mod connection;
mod login_defaults;
mod message;
mod query_effects;
mod request_forwarding;
mod response_relay;
mod scram;
mod serve;
mod session;
mod session_state_report;
mod session_state_sql;
mod statements;
#[cfg(test)]
mod tests;

pub(crate) use connection::PostgresConnection;
pub(crate) use message::refusal;
