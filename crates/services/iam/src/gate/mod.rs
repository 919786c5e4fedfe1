//! The one place where calls are authorized and recorded: those of the API and the console, forwarded ones, and logins.

mod calls;
mod forwarded;
mod logins;

pub use calls::{Caller, Enforcement, Gate};
