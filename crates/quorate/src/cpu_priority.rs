//! A node's share of the processors.
//!
//! Linux divides CPU time between sessions first (`sched_autogroup`), then between the processes of each. A node that shares a
//! session with a build gets only the time that the build leaves, and loses its lease. Each of PostgreSQL's backends is a
//! session, too, so a node needs more than one of many equal shares: it computes little, and that little is urgent.

use std::fs;

use nix::errno::Errno;
use nix::unistd::{getpid, getsid, setsid};

const AUTOGROUP: &str = "/proc/self/autogroup";
/// The `nice` value for the whole session. Engines have sessions of their own, which this does not reach.
const NICE: &str = "-10";

/// Gives this process a session of its own, with a greater CPU share if it has the privileges.
pub(crate) fn claim_share() {
    match setsid() {
        // `EPERM` means that a service manager started this process as a group leader, and has already given it a session or a
        // cgroup.
        Ok(_) | Err(Errno::EPERM) => {}
        Err(error) => {
            tracing::warn!(%error, "the node has no session of its own: it shares CPU time with its parent's session")
        }
    }
    raise_session();
}

/// Raises a gateway's CPU share, but only if the process leads its own Unix session. A gateway in a terminal must stay in the
/// terminal's session.
pub(crate) fn claim_share_as_service() {
    if getsid(None) == Ok(getpid()) {
        raise_session();
    }
}

fn raise_session() {
    // This needs root, and a kernel with autogroups.
    if let Err(error) = fs::write(AUTOGROUP, NICE) {
        tracing::debug!(%error, "the node has an equal share of the processors");
    }
}
