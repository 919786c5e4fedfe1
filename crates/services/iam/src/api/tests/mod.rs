//! IAM and STS behind the gate, on a catalog in memory. Sources: the IAM user guide, and `docs/reference/access.md`.

mod client;
mod gate;
mod sessions;
mod users;
