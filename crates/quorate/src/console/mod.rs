//! This installation as the console sees it: the views of `quorate status`, and the commands `zone`, `link` and `drill`.

mod drills;
mod parts;
mod site;
mod sql;

pub(crate) use site::LiveSite;
pub(crate) use sql::with_query_service;
