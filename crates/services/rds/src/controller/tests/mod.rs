//! Random walks through the real API and the real controller, with model agents: from every state that they reach, some calls lead
//! back to `available` (`docs/design/changes.md`).

mod agent;
mod region;
mod walk;
