//! PostgreSQL's protocol. Clients may pipeline, so a core without I/O (`session`) tracks the responses that are due.

mod connection;
mod defaults;
mod effects;
mod login;
mod message;
mod report;
mod requests;
mod responses;
mod scram;
mod serve;
mod session;
mod settings;
mod statements;
#[cfg(test)]
mod tests;

pub(crate) use connection::Connection;
pub(crate) use message::refusal;
