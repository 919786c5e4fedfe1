//! Detects that a voter has lost its log, and readmits it safely.
//!
//! A voter that lost its log has forgotten its votes and the entries that it acknowledged. If it votes again with an empty
//! log, it can make a majority with a voter that was away, and what both never heard of is gone. So a voter with an empty log
//! takes no part until it is certain that its group has never had another copy of it; otherwise the group first agrees that it
//! is no voter, and then takes it in again.
//!
//! - `voter_record`: the log identity that a voter stores, and the decisions based on it. Pure.
//! - `admission`: asks the other voters, and answers them.

pub(crate) mod detect_and_rejoin;
pub(crate) mod voter_record;
