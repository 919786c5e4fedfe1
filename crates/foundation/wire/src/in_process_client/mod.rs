//! Calls from one service of a gateway to another, without the network between.

mod calls;
mod response_tree;

pub use calls::{CACHES, InProcessClient, QueryServiceVersion, RDS, ServiceErrorResponse};
pub use response_tree::{at, from_xml, text, texts};
