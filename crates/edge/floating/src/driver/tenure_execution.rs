//! Carries out the tenures of the addresses that the catalog gives to this node.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::time::Duration;

use socket2::{Domain, Socket, Type};
use tokio::task::JoinSet;
use tokio::time::Instant;

use quorate_control::{DecodedTableCache, StoredRecord, Txn};
use quorate_network::{AddressReport, FloatingAddress};
use quorate_steering::{all_connections, cut};

use super::FloatingDriverDependencies;
use crate::address_ownership_state::{
    AddressOwnershipStateMachine, AddressTenureAction, TenureConditions,
};
use crate::frames::{self, ParsedNeighbourOrSynFrame};
use crate::links::{EthernetInterface, HostLinks};
use crate::sockets::NeighbourSockets;
use crate::tickle_acks::{TickleAckSender, tickle_own_clients};
use crate::tun_device::FloatingAddressTunDevice;

/// The interval at which an address without a lease is prolonged.
const PROLONG_EVERY: Duration = Duration::from_millis(250);
const HANDOVER_RETRY: Duration = Duration::from_millis(200);

/// This node's state for one address that it is to hold.
struct HeldAddress {
    epoch: u64,
    /// Tells this tenure from that of an earlier process with the same epoch.
    number: u64,
    tenure: AddressOwnershipStateMachine,
    /// The lease for which the address was last prolonged, and when.
    prolonged: Option<(Option<Instant>, Instant)>,
    /// The commit that hands the address over, and when it began.
    handover: Option<(JoinSet<()>, Instant)>,
    /// The task that tickles this host's clients while the address is suspended.
    tickling: JoinSet<()>,
    /// The socket that keeps the link in the multicast group where neighbours ask for an IPv6 address.
    membership: Option<Socket>,
}

pub(super) struct HeldAddresses<'a> {
    config: &'a FloatingDriverDependencies,
    tickler: &'a TickleAckSender,
    device: FloatingAddressTunDevice,
    neighbours: &'a NeighbourSockets,
    records: DecodedTableCache<FloatingAddress>,
    own: BTreeMap<IpAddr, HeldAddress>,
    /// The lease's end at the last pass, if it was still to come.
    until: Option<Instant>,
}

impl<'a> HeldAddresses<'a> {
    pub(super) fn new(
        config: &'a FloatingDriverDependencies,
        tickler: &'a TickleAckSender,
        device: FloatingAddressTunDevice,
        neighbours: &'a NeighbourSockets,
    ) -> HeldAddresses<'a> {
        HeldAddresses {
            config,
            tickler,
            device,
            neighbours,
            records: DecodedTableCache::default(),
            own: BTreeMap::new(),
            until: None,
        }
    }

    /// When the next pass has something to do, if nothing changes.
    pub(super) fn due(&self) -> Option<Instant> {
        let tenures = self.own.values().filter_map(|it| it.tenure.due());
        tenures.chain(self.until).min()
    }

    pub(super) fn report(&self) -> AddressReport {
        let now = Instant::now();
        let held = self.own.iter().filter(|(_, it)| it.tenure.is_holding());
        let rival = |(address, it): (&IpAddr, &HeldAddress)| {
            Some((*address, it.tenure.rival(now)?.to_string()))
        };
        AddressReport {
            held: held.map(|(address, _)| *address).collect(),
            rivals: self.own.iter().filter_map(rival).collect(),
            ..AddressReport::default()
        }
    }

    /// Takes, prolongs and releases addresses. `until` is the end of the node's lease.
    pub(super) fn reconcile(
        &mut self,
        links: &HostLinks,
        until: Option<Instant>,
    ) -> io::Result<()> {
        let mut former_epochs = BTreeMap::new();
        let view = self.config.catalog.view();
        let changes = |it: &StoredRecord<FloatingAddress>| {
            former_epochs
                .entry(it.id.clone())
                .or_insert(it.record.epoch);
        };
        self.records
            .refresh_with(view, changes)
            .map_err(io::Error::other)?;
        self.end_former_tenures()?;
        let is_own = |it: &&StoredRecord<FloatingAddress>| {
            it.record.holder.as_ref() == Some(&self.config.node)
        };
        let given: Vec<_> = self.records.iter().filter(is_own).cloned().collect();
        for stored in given {
            let Some(address) = stored
                .id
                .parse()
                .ok()
                .filter(|it| self.config.pool.contains(it))
            else {
                continue;
            };
            // A handover counts only if this process saw it happen. Since an older one, another machine may have come.
            let is_fresh = former_epochs
                .get(&stored.id)
                .is_some_and(|it| it + 1 == stored.record.epoch);
            let mut holding = self.own.remove(&address).unwrap_or_else(|| HeldAddress {
                epoch: stored.record.epoch,
                number: rand::random(),
                tenure: AddressOwnershipStateMachine::begin(
                    Instant::now(),
                    stored.record.is_handed_over && is_fresh,
                ),
                prolonged: None,
                handover: None,
                tickling: JoinSet::new(),
                membership: None,
            });
            self.step(address, &mut holding, &stored, links.of(address), until)?;
            self.own.insert(address, holding);
        }
        self.until = until.filter(|until| Instant::now() < *until);
        Ok(())
    }

    /// Gives up the addresses that the catalog has freed or given to others, with their connections.
    fn end_former_tenures(&mut self) -> io::Result<()> {
        let record = |address: &IpAddr| self.records.get(&address.to_string()).map(|it| &it.record);
        let has_ended = |address: &IpAddr, holding: &mut HeldAddress| {
            record(address).is_none_or(|it| {
                it.epoch != holding.epoch || it.holder.as_ref() != Some(&self.config.node)
            })
        };
        let ended: Vec<IpAddr> = self.own.extract_if(.., has_ended).map(|it| it.0).collect();
        if ended.is_empty() {
            return Ok(());
        }
        // No successor tickles the clients of a freed address, so their resets must leave while it is still here.
        let (freed, passed): (Vec<_>, Vec<_>) = ended.iter().partition(|it| record(it).is_none());
        passed.iter().try_for_each(|it| self.device.remove(*it))?;
        let cuts = all_connections().and_then(|all| {
            all.iter()
                .filter(|it| ended.contains(&it.local().ip()))
                .try_for_each(cut)
        });
        if let Err(error) = cuts {
            tracing::warn!(%error, "the connections to an address that has left stay open until they time out");
        }
        freed.iter().try_for_each(|it| self.device.remove(*it))?;
        for address in ended {
            self.tickler.end(address);
            tracing::info!(%address, "this node has given up a floating address");
        }
        Ok(())
    }

    fn step(
        &self,
        address: IpAddr,
        holding: &mut HeldAddress,
        stored: &StoredRecord<FloatingAddress>,
        link: Option<&EthernetInterface>,
        until: Option<Instant>,
    ) -> io::Result<()> {
        let now = Instant::now();
        let until = until.filter(|until| now < *until);
        let conditions = TenureConditions {
            has_lease: until.is_some(),
            has_link: link.is_some_and(|link| link.is_running),
            is_pinned: stored.record.is_pinned,
            is_releasing: stored.record.successor.is_some(),
        };
        let effect = holding.tenure.step(now, conditions);
        if effect == Some(AddressTenureAction::Take) {
            (holding.prolonged, holding.tickling) = (None, JoinSet::new());
        }
        if holding.tenure.is_holding() {
            self.prolong(address, holding, until.filter(|_| !conditions.is_pinned))?;
        }
        match (effect, link) {
            (Some(AddressTenureAction::Remove), _) => {
                self.device.remove(address)?;
                self.tickler.end(address);
                if !conditions.is_releasing {
                    holding.tickling.spawn(tickle_own_clients(address));
                }
                tracing::info!(%address, ?conditions, "this node no longer answers at a floating address");
            }
            (Some(AddressTenureAction::Probe), Some(link)) => {
                self.send(link, &frames::probe(link.mac, address))
            }
            (Some(AddressTenureAction::Announce), Some(link)) => {
                self.send(link, &frames::announcement(link.mac, address))
            }
            (Some(AddressTenureAction::Check), Some(link)) => {
                self.send(link, &frames::probe(link.mac, address));
                self.send(link, &frames::announcement(link.mac, address));
            }
            (Some(AddressTenureAction::Take), Some(link)) => {
                holding.membership = join_group(address, link)?;
                self.send(link, &frames::announcement(link.mac, address));
                self.tickler.begin(address, holding.number);
                tracing::info!(%address, link = link.name, "this node holds a floating address");
            }
            _ => {}
        }
        self.hand_over(holding, stored, now);
        Ok(())
    }

    /// Has the kernel keep an address until the lease ends, or for a lease's length if it needs none. The kernel counts whole seconds.
    fn prolong(
        &self,
        address: IpAddr,
        holding: &mut HeldAddress,
        until: Option<Instant>,
    ) -> io::Result<()> {
        let now = Instant::now();
        let is_current = |(lease, at): (Option<Instant>, Instant)| {
            lease == until && (until.is_some() || now < at + PROLONG_EVERY)
        };
        if holding.prolonged.is_some_and(is_current) {
            return Ok(());
        }
        let lifetime = until.map_or(self.config.lease_length, |until| until - now);
        let lifetime_s =
            u32::try_from(lifetime.as_millis().div_ceil(1_000)).unwrap_or(u32::MAX - 1);
        if holding.prolonged.is_none() {
            self.device.set_up()?;
        }
        holding.prolonged = Some((until, now));
        self.device.add(address, lifetime_s.max(1))
    }

    /// Passes a released address to its successor. The commit must not hold up the other addresses.
    fn hand_over(
        &self,
        holding: &mut HeldAddress,
        stored: &StoredRecord<FloatingAddress>,
        now: Instant,
    ) {
        let Some((successor, _)) = stored.record.successor.clone() else {
            holding.handover = None;
            return;
        };
        if let Some((task, began)) = &mut holding.handover {
            task.try_join_next();
            if !task.is_empty() || now < *began + HANDOVER_RETRY {
                return;
            }
        }
        let next = stored
            .record
            .passed_to(Some(successor), holding.tenure.is_ours());
        let (catalog, txn) = (
            self.config.catalog.clone(),
            Txn::new().replace(stored, &next),
        );
        let commit = async move {
            if let Err(error) = catalog.commit(txn).await {
                tracing::debug!(%error, "a floating address is not handed over yet");
            }
        };
        holding.handover = Some((JoinSet::from_iter([commit]), now));
    }

    /// Handles a frame that arrived on the link with this index. Returns whether a tenure has changed.
    pub(super) fn receive(
        &mut self,
        (frame, index): (ParsedNeighbourOrSynFrame, usize),
        links: &HostLinks,
    ) -> bool {
        let (from, address) = match frame {
            ParsedNeighbourOrSynFrame::Question { from, target } => (from, target),
            ParsedNeighbourOrSynFrame::Claim(from) => (from, from.address),
            ParsedNeighbourOrSynFrame::Syn { .. } => return false,
        };
        let has_lease = self.config.lease.is_held();
        let Some(holding) = self
            .own
            .get_mut(&address)
            .filter(|_| !links.is_own(from.mac))
        else {
            return false;
        };
        let Some(link) = links.of(address).filter(|it| it.address.ifindex() == index) else {
            return false;
        };
        if matches!(frame, ParsedNeighbourOrSynFrame::Claim(_)) {
            holding
                .tenure
                .note_claim(from.mac, Instant::now(), has_lease);
            return true;
        }
        if from.address.is_unspecified() && !has_lease {
            holding.tenure.note_probe(has_lease);
            return true;
        }
        // The kernel never answers for an IPv6 address of another interface.
        if holding.tenure.is_holding() && (address.is_ipv6() || !link.kernel_answers_arp()) {
            self.send(link, &frames::answer(link.mac, address, from));
        }
        false
    }

    /// Sends a frame. One that is lost is repeated, and a link that has gone down is noticed by the next survey.
    fn send(&self, link: &EthernetInterface, frame: &[u8]) {
        if let Err(error) = self.neighbours.send(link, frame) {
            tracing::debug!(link = link.name, %error, "a frame was not sent");
        }
    }
}

fn join_group(address: IpAddr, link: &EthernetInterface) -> io::Result<Option<Socket>> {
    let IpAddr::V6(address) = address else {
        return Ok(None);
    };
    let index = u32::try_from(link.address.ifindex()).map_err(io::Error::other)?;
    // A socket that is not bound receives nothing.
    let socket = Socket::new(Domain::IPV6, Type::DGRAM, None)?;
    socket.join_multicast_v6(&frames::solicited_group(address), index)?;
    Ok(Some(socket))
}
