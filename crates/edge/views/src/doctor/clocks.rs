//! This host's clock, and how far the nodes' clocks are from it.
//!
//! Leases need no common time. Signatures, certificates, PITR and global tables do.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use quorate_base::{NodeId, UnixMillis};
use quorate_region::transport::{RpcClient, RpcRouter};

use super::DoctorFinding;
use crate::status::NodeStatus;

const TIME: &str = "node.time";
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum tolerated clock skew. PITR has a resolution of one second, so more would show.
const APART_MS_MAX: u64 = 1_000;
/// How far in the future a file's modification time may be, since it may come from another host's clock.
const AHEAD_MAX: Duration = Duration::from_secs(300);
const REMEDY: &str = "Synchronise the clock, as with `sudo timedatectl set-ntp true`.";

/// Registers the RPC handler that reports a node's time.
pub fn serve_time(router: &mut RpcRouter) {
    router.on(TIME, |_, (): ()| {
        std::future::ready(Ok(UnixMillis::of_host()))
    });
}

/// Checks this host's clock, which must not be behind the modification times of existing files.
pub(super) fn own_clock(past: &[&Path]) -> DoctorFinding {
    let now = UnixMillis::now().to_iso8601();
    let is_ahead = |file: &&&Path| {
        let written = file.metadata().and_then(|about| about.modified());
        written.is_ok_and(|written| written > SystemTime::now() + AHEAD_MAX)
    };
    if let Some(file) = past.iter().find(is_ahead) {
        let found = format!(
            "The clock says {now}, which is before {} was written.",
            file.display()
        );
        return DoctorFinding::warning("clock", found, REMEDY);
    }
    match is_synchronised() {
        Some(true) => DoctorFinding::ok("clock", format!("It says {now}, and is synchronised.")),
        Some(false) => {
            let found = format!("The clock says {now}, and is not synchronised.");
            DoctorFinding::warning("clock", found, REMEDY)
        }
        None => DoctorFinding::ok(
            "clock",
            format!("It says {now}. Whether it is synchronised is unknown."),
        ),
    }
}

/// Whether systemd reports the clock as synchronized. None on hosts without systemd, such as containers.
fn is_synchronised() -> Option<bool> {
    let call = Command::new("timedatectl")
        .args(["show", "--property=NTPSynchronized", "--value"])
        .output();
    let answer = call.ok().filter(|answer| answer.status.success())?;
    Some(answer.stdout.starts_with(b"yes"))
}

/// Checks the clock skew of the live nodes.
pub(super) async fn node_clocks(caller: &RpcClient, nodes: &[NodeStatus]) -> DoctorFinding {
    let mut apart = Vec::new();
    for node in nodes.iter().filter(|node| node.alive) {
        let before = UnixMillis::now();
        let sent_at = Instant::now();
        let answer = caller.call(&node.node, node.address, TIME, &(), ANSWER_TIMEOUT);
        let answer = answer.await.ok();
        let ms = answer.map(|theirs| apart_ms(before, sent_at.elapsed(), theirs));
        apart.push((node.node.clone(), ms));
    }
    assess(&apart)
}

/// The minimum clock skew: how far a remote timestamp lies outside the interval of the RPC that fetched it.
fn apart_ms(before: UnixMillis, took: Duration, theirs: UnixMillis) -> u64 {
    let took_ms = u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
    let ahead = theirs.millis_since(before).saturating_sub(took_ms);
    ahead.max(before.millis_since(theirs))
}

fn assess(apart: &[(NodeId, Option<u64>)]) -> DoctorFinding {
    const CHECK: &str = "node clocks";
    let reported = apart.iter().filter_map(|(node, ms)| Some(((*ms)?, node)));
    match reported.clone().max() {
        Some((ms, node)) if ms > APART_MS_MAX => {
            let found = format!(
                "The clock of {node} differs from this host's by {} s.",
                ms / 1_000
            );
            DoctorFinding::warning(CHECK, found, REMEDY)
        }
        _ => DoctorFinding::ok(
            CHECK,
            format!(
                "{} of {} nodes reported their time. None is more than a second off.",
                reported.count(),
                apart.len()
            ),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::FindingSeverity;

    #[test]
    fn a_slow_answer_is_no_difference_of_clocks() {
        let apart = |theirs| {
            apart_ms(
                UnixMillis(10_000),
                Duration::from_secs(2),
                UnixMillis(theirs),
            )
        };
        assert_eq!(
            [7_000, 10_000, 11_900, 15_000].map(apart),
            [3_000, 0, 0, 3_000]
        );
    }

    #[test]
    fn the_node_that_is_furthest_off_is_named() {
        let node = |name: &str, ms| (name.parse().unwrap(), ms);
        let near = [node("us-east-1a-1", Some(3)), node("us-east-1b-1", None)];
        assert_eq!(assess(&near).level, FindingSeverity::Ok);
        let far = assess(&[near[0].clone(), node("us-east-1c-1", Some(90_000))]);
        assert_eq!(far.level, FindingSeverity::Warning);
        assert!(far.found.contains("us-east-1c-1") && far.found.contains("90 s"));
    }
}
