//! The protocol of MySQL and MariaDB. A client sends one command and reads its response, so a session is sequential.

mod account;
mod command;
mod connection;
mod diagnostics;
mod effects;
mod handover;
mod login;
mod packet;
mod response;
mod serve;
mod statements;
#[cfg(test)]
mod tests;
mod variables;

pub(crate) use connection::Connection;
pub(crate) use packet::refusal;
