//! This installation as the console sees it: the views of `quorate status`, and the commands `zone`, `link` and `drill`.

mod drills;
mod parts;
mod site;

pub(crate) use site::LiveSite;
