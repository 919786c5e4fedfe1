//! This installation as the console sees it: the views of `quorate status`, and the commands `zone`, `link` and `drill`.

mod backend;
mod drills;
mod sql;
mod state_sections;

pub(crate) use backend::GatewayConsoleBackend;
pub(crate) use sql::with_query_service;
