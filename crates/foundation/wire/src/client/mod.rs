//! Calls from one service of a gateway to another, without the network between.

mod calls;
mod described;

pub use calls::{CACHES, Client, QueryApi, RDS, Refused};
pub use described::{at, from_xml, text, texts};
