//! Batches a group's waiting proposals into one log entry.
//!
//! Openraft writes a leader's entries one by one, each with its own sync. Commands that arrive while an entry is in flight are
//! batched into the next: the more there are, the fewer syncs each one costs.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use openraft::error::ClientWriteError;
use openraft::impls::OneshotResponder;
use openraft::raft::ClientWriteResult;
use openraft::raft::responder::Responder;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use crate::host::config::{COMMANDS_PER_ENTRY_MAX, ENTRIES_IN_FLIGHT_MAX, ENTRY_BYTES_MAX};
use crate::host::openraft_type_config::{EntryCommands, Types};
use crate::host::replica::GroupReplica;
use crate::single_group_voter::GroupError;

type ClientWriteReceiver = <OneshotResponder<Types> as Responder<Types>>::Receiver;
type ProposalResponder = oneshot::Sender<Result<Vec<u8>, GroupError>>;

/// A proposed command, and the channel for its response.
pub(crate) struct Proposal {
    pub(crate) command: Vec<u8>,
    pub(crate) answer: ProposalResponder,
}

/// Takes proposals until the group is stopped.
pub(crate) async fn run(cell: Weak<GroupReplica>, mut proposals: mpsc::Receiver<Proposal>) {
    let places = Arc::new(Semaphore::new(ENTRIES_IN_FLIGHT_MAX));
    let mut held = None;
    loop {
        let first = match held.take() {
            Some(proposal) => proposal,
            None => match proposals.recv().await {
                Some(proposal) => proposal,
                None => return,
            },
        };
        let Ok(place) = places.clone().acquire_owned().await else {
            return;
        };
        let (batch, over) = gather(first, &mut proposals);
        held = over;
        let Some(cell) = cell.upgrade() else { return };
        submit(&cell, batch, place).await;
    }
}

/// Collects waiting proposals up to an entry's limits. Also returns the first one that did not fit.
fn gather(
    first: Proposal,
    proposals: &mut mpsc::Receiver<Proposal>,
) -> (Vec<Proposal>, Option<Proposal>) {
    let mut bytes = first.command.len();
    let mut batch = vec![first];
    while batch.len() < COMMANDS_PER_ENTRY_MAX
        && let Ok(next) = proposals.try_recv()
    {
        bytes += next.command.len();
        if bytes > ENTRY_BYTES_MAX {
            return (batch, Some(next));
        }
        batch.push(next);
    }
    (batch, None)
}

async fn submit(cell: &Arc<GroupReplica>, batch: Vec<Proposal>, place: OwnedSemaphorePermit) {
    let mut commands = Vec::with_capacity(batch.len());
    let mut waiting = Vec::with_capacity(batch.len());
    for proposal in batch {
        // Skip a command whose caller has already given up.
        if !proposal.answer.is_closed() {
            commands.push(proposal.command);
            waiting.push(proposal.answer);
        }
    }
    if commands.is_empty() {
        return;
    }
    if let Err(e) = cell.leading() {
        return refuse(waiting, &e);
    }
    let (payload, logged) = EntryCommands::of(&commands).tracked();
    match cell.raft.client_write_ff(payload).await {
        Ok(written) => {
            tokio::spawn(answer(written, logged, waiting, place));
        }
        Err(e) => refuse(waiting, &GroupError::Unavailable(e.to_string())),
    }
}

async fn answer(
    written: ClientWriteReceiver,
    logged: Arc<AtomicBool>,
    waiting: Vec<ProposalResponder>,
    _place: OwnedSemaphorePermit,
) {
    let written: Result<ClientWriteResult<Types>, _> = written.await;
    let error = match written {
        Ok(Ok(response)) => {
            for (waiting, answer) in waiting.into_iter().zip(response.data.0) {
                // The caller may have timed out.
                let _ = waiting.send(Ok(answer));
            }
            return;
        }
        // Report `NotLeader`, a certain failure, only if the entry never reached the Raft log. Otherwise the outcome is unknown: a
        // new leader may find it on another replica and commit it.
        Ok(Err(ClientWriteError::ForwardToLeader(to))) if !logged.load(Ordering::SeqCst) => {
            GroupError::NotLeader(to.leader_node)
        }
        Ok(Err(e)) => GroupError::Unavailable(e.to_string()),
        Err(_) => GroupError::Unavailable(String::from("the replica stopped")),
    };
    refuse(waiting, &error);
}

fn refuse(waiting: Vec<ProposalResponder>, e: &GroupError) {
    for waiting in waiting {
        // The caller may have timed out.
        let _ = waiting.send(Err(e.clone()));
    }
}
