//! A model agent's state for its member, and its reports.

use std::net::SocketAddr;

use quorate_base::Epoch;

use crate::decide::data_completeness::{becomes_whole, may_be_promoted};
use crate::decide::fixture;
use crate::model::{Cache, MemberReport, ReportedEngineState};
use crate::simulated::data::{SimulatedEngineData, number};
use crate::simulated::host::SimulatedHostOutages;
use crate::simulated::simulation_runner::STEP_MS;

/// A simulated agent's state for its member, and its host.
#[derive(Debug, Clone)]
pub(super) struct SimulatedGroupAgent {
    pub(super) host: SimulatedHostOutages,
    /// The on-disk marker of a clean shutdown with complete data.
    pub(super) marked_whole: bool,
    pub(super) is_whole: bool,
    /// The newest failover epoch of the shard whose writes the simulated server has.
    pub(super) has_epoch: u64,
    pub(super) started: u32,
    pub(super) down_since: u64,
    pub(super) lost_since: Option<u64>,
    pub(super) contradicts_since: Option<u64>,
    pub(super) due_since: Option<u64>,
    pub(super) followed_since: Option<u64>,
    /// The primary from which this agent's server replicates, as far as the agent knows; none if the server is a primary.
    pub(super) role: Option<usize>,
    pub(super) promotable: bool,
    pub(super) primary_dead: bool,
    /// When something other than the agent last changed the engine's primary, and the record's epoch then.
    pub(super) moved: Option<(u64, Epoch)>,
    pub(super) next_poll: u64,
    /// The cache's catalog record as the simulated agent last saw it.
    pub(super) seen: Cache,
    /// The cache node that this host's Sentinel considers the primary.
    pub(super) elected: Option<usize>,
    /// The simulated agent's latest status report, and when the controller last heard from it.
    pub(super) last_report: Option<MemberReport>,
    pub(super) heard: u64,
}

impl SimulatedGroupAgent {
    pub(super) fn new(role: Option<usize>, seen: &Cache) -> SimulatedGroupAgent {
        SimulatedGroupAgent {
            host: SimulatedHostOutages::default(),
            marked_whole: false,
            is_whole: true,
            has_epoch: 1,
            started: 0,
            down_since: 0,
            lost_since: None,
            contradicts_since: None,
            due_since: None,
            followed_since: None,
            role,
            promotable: true,
            primary_dead: false,
            moved: None,
            next_poll: 0,
            seen: seen.clone(),
            elected: Some(0),
            last_report: None,
            heard: 0,
        }
    }

    /// Creates the simulated agent of a member that was moved to a new host. Its disk is empty, and its Sentinel has not reported
    /// yet.
    pub(super) fn on_another_host(seen: &Cache, now: u64) -> SimulatedGroupAgent {
        SimulatedGroupAgent {
            is_whole: false,
            has_epoch: 0,
            down_since: now,
            next_poll: now,
            elected: None,
            heard: now,
            ..SimulatedGroupAgent::new(None, seen)
        }
    }

    /// Records that the engine has exited; `in_order` means a clean shutdown.
    pub(super) fn note_end(&mut self, in_order: bool, now: u64) {
        self.marked_whole = in_order && self.is_whole;
        self.has_epoch = if self.marked_whole { self.has_epoch } else { 0 };
        self.is_whole = false;
        self.down_since = now;
        self.lost_since = None;
        self.contradicts_since = None;
        self.due_since = None;
        self.followed_since = None;
    }

    /// Updates the simulated agent from its server's `INFO`, as `agent::engine` does.
    pub(super) fn note_info(
        &mut self,
        data: &SimulatedEngineData,
        is_primary: bool,
        epoch: Epoch,
        now: u64,
    ) {
        let info = &data.info();
        let follows = data.follows;
        self.is_whole |= becomes_whole(info, is_primary);
        self.promotable = may_be_promoted(self.promotable, self.role.is_none(), info);
        if follows != self.role {
            self.role = follows;
            self.moved = Some((now, epoch));
        }
    }

    /// Records that the agent itself made the engine a replica of `primary`, or a primary.
    pub(super) fn note_role_change(&mut self, primary: Option<usize>) {
        self.promotable &= self.role.is_some() || primary.is_none();
        (self.role, self.moved) = (primary, None);
    }

    pub(super) fn report(
        &mut self,
        engine: ReportedEngineState,
        epoch: Epoch,
        data: &SimulatedEngineData,
        now: u64,
    ) {
        let lost_ms = self.lost_since.map(|since| (now - since) * STEP_MS);
        self.last_report = Some(MemberReport {
            started: self.started,
            has_epoch: self.has_epoch,
            primary_dead: self.primary_dead,
            ..data.report(engine, epoch, self.is_whole, lost_ms)
        });
    }
}

/// Where a member's engine listens.
pub(super) fn at(member: usize) -> SocketAddr {
    fixture::at(number(member))
}

/// The member whose engine listens at this address.
pub(super) fn member_at(address: SocketAddr) -> usize {
    let member = (0..).find(|member| at(*member) == address);
    member.expect("an address of this world")
}
