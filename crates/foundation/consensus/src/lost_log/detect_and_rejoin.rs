//! Asks the other voters whether this one has lost its log, and if so has the group remove and re-add it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use openraft::error::{ClientWriteError, RaftError};
use openraft::{ChangeMembers, ErrorSubject, ErrorVerb};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use quorate_region::transport::{AuthenticatedRpcCaller, RpcClient, RpcRouter};

use crate::lost_log::voter_record::{
    EmptyLogVerdict, LogIdentityRecord, LogInstanceId, LostLogCheckReply, VoterAdmissionStatus,
    decide_standing,
};
use crate::single_group_log::SingleGroupLogStore;
use crate::single_group_types::{Raft, StorageError, VoterId, VoterNodeAddress};

/// The backoff before a voter with an empty Raft log asks the other voters again to let it join.
const PAUSE: Duration = Duration::from_millis(100);
/// Timeout for another voter's response.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout of a membership change, which includes sending an added voter the whole state.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of fruitless attempts to rejoin the Raft group after which a voter logs a warning.
const WARN_AFTER_ROUNDS: u32 = 50;

const RECOGNIZE: &str = "raft.recognize";
const REMOVE: &str = "raft.remove";
const ADMIT: &str = "raft.admit";

/// A request by a voter with an empty Raft log to join its group: the voter, and the random id of its new log.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct EmptyLogJoinRequest {
    voter: VoterNodeAddress,
    birth: LogInstanceId,
}

/// The outcome of a membership change.
#[derive(Debug, Serialize, Deserialize)]
enum MembershipOutcome {
    Made,
    /// The voter that was asked for the membership change is not the leader, or found no quorum.
    NotHere(String),
}

/// Decides whether a voter may take part in its Raft group, and re-adds one that has lost its log.
#[derive(Clone)]
pub(crate) struct VoterAdmission {
    /// The voter's log. None after shutdown, so that pending RPC handlers do not keep it open.
    store: Arc<Mutex<Option<SingleGroupLogStore>>>,
    caller: Arc<RpcClient>,
    memory: Arc<Mutex<LogIdentityRecord>>,
    takes_part: Arc<watch::Sender<bool>>,
    /// Whether this voter has set a damaged Raft log aside (`RaftVoterConfig::had_log`). If all voters' logs were damaged, they must
    /// not bootstrap an empty group.
    had_log: bool,
}

impl VoterAdmission {
    /// Reads or creates the voter's record of its Raft log's random id, and of whether it may take part in the group.
    pub(crate) fn open(
        store: SingleGroupLogStore,
        caller: Arc<RpcClient>,
        had_log: bool,
    ) -> Result<VoterAdmission, StorageError> {
        let memory = match store.memory()? {
            Some(memory) => memory,
            None => {
                let memory =
                    LogIdentityRecord::first(LogInstanceId(rand::random()), store.is_empty()?);
                store.save_memory(&memory)?;
                memory
            }
        };
        let (takes_part, _) = watch::channel(memory.takes_part());
        Ok(VoterAdmission {
            store: Arc::new(Mutex::new(Some(store))),
            caller,
            memory: Arc::new(Mutex::new(memory)),
            takes_part: Arc::new(takes_part),
            had_log,
        })
    }

    /// Whether this voter may take part in its Raft group, and so answers the group's messages.
    pub(crate) fn takes_part(&self) -> bool {
        *self.takes_part.borrow()
    }

    /// Whether this voter is one of those that bootstrap the Raft group.
    pub(crate) fn is_founding_voter(&self) -> bool {
        matches!(self.memory().standing, VoterAdmissionStatus::Founder(_))
    }

    fn memory(&self) -> LogIdentityRecord {
        self.memory.lock().expect("no holder panics").clone()
    }

    /// Releases the handle on the voter's log, at shutdown.
    pub(crate) fn close(&self) {
        *self.store.lock().expect("no holder panics") = None;
    }

    async fn stand(&self, standing: VoterAdmissionStatus) -> Result<(), StorageError> {
        let memory = LogIdentityRecord {
            standing,
            ..self.memory()
        };
        let store = self.store.lock().expect("no holder panics").clone();
        let store = store.ok_or_else(closed)?;
        let saved = memory.clone();
        crate::single_group_log::blocking(move || store.save_memory(&saved)).await?;
        let takes_part = memory.takes_part();
        *self.memory.lock().expect("no holder panics") = memory;
        self.takes_part.send_replace(takes_part);
        Ok(())
    }

    /// Waits until this voter may take part in its Raft group. Either it bootstraps the group with the others, or it has lost its
    /// log and the group has removed it.
    pub(crate) async fn settle(
        &self,
        own: &VoterNodeAddress,
        others: &[VoterNodeAddress],
    ) -> Result<(), StorageError> {
        let question = self.question(own);
        let mut rounds = 0;
        while !self.takes_part() {
            match self.ask_all(&question, others).await {
                EmptyLogVerdict::Founder(births) => {
                    self.stand(VoterAdmissionStatus::Founder(births)).await?
                }
                EmptyLogVerdict::Forgot => {
                    tracing::warn!(
                        voter = %own,
                        "this voter has lost its log: it votes again after the group has removed and re-added it"
                    );
                    self.change_until_made(REMOVE, &question, others).await;
                    self.stand(VoterAdmissionStatus::Removed).await?;
                }
                EmptyLogVerdict::Wait => {
                    rounds += 1;
                    if rounds == WARN_AFTER_ROUNDS {
                        tracing::warn!(
                            "this voter's log is empty: it waits for all other voters to report whether it had a log before"
                        );
                    }
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
        Ok(())
    }

    /// Asks the Raft group to re-add this voter after its removal. Returns once it is a voter again.
    pub(crate) async fn rejoin(
        &self,
        own: &VoterNodeAddress,
        others: &[VoterNodeAddress],
    ) -> Result<(), StorageError> {
        if self.memory().standing != VoterAdmissionStatus::Removed {
            return Ok(());
        }
        self.change_until_made(ADMIT, &self.question(own), others)
            .await;
        tracing::info!(voter = %own, "the group has re-added this voter");
        self.stand(VoterAdmissionStatus::Member).await
    }

    fn question(&self, own: &VoterNodeAddress) -> EmptyLogJoinRequest {
        EmptyLogJoinRequest {
            voter: own.clone(),
            birth: self.memory().birth,
        }
    }

    async fn ask_all(
        &self,
        question: &EmptyLogJoinRequest,
        others: &[VoterNodeAddress],
    ) -> EmptyLogVerdict {
        if self.had_log {
            return EmptyLogVerdict::Forgot;
        }
        let mut answers: BTreeMap<VoterId, Option<LostLogCheckReply>> = BTreeMap::new();
        for other in others {
            let answer = self.ask(other, RECOGNIZE, question, ANSWER_TIMEOUT).await;
            answers.insert(other.id(), answer.ok());
        }
        decide_standing(&answers)
    }

    async fn change_until_made(
        &self,
        method: &'static str,
        question: &EmptyLogJoinRequest,
        others: &[VoterNodeAddress],
    ) {
        for round in 1.. {
            for other in others {
                let why = match self.ask(other, method, question, CHANGE_TIMEOUT).await {
                    Ok(MembershipOutcome::Made) => return,
                    Ok(MembershipOutcome::NotHere(why)) | Err(why) => why,
                };
                if round == WARN_AFTER_ROUNDS {
                    tracing::warn!(requested = %other, why, "the group cannot remove and re-add this voter yet");
                }
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn ask<A: DeserializeOwned>(
        &self,
        other: &VoterNodeAddress,
        method: &'static str,
        question: &EmptyLogJoinRequest,
        timeout: Duration,
    ) -> Result<A, String> {
        self.caller
            .call(&other.node, other.address, method, question, timeout)
            .await
            .map_err(|e| e.to_string())
    }

    /// Registers the RPC handlers through which voters with an empty Raft log ask to join the group.
    pub(crate) fn route(&self, raft: &Raft, router: &mut RpcRouter) {
        let admission = self.clone();
        router.on(RECOGNIZE, move |who, question: EmptyLogJoinRequest| {
            let answer = known(&who, &question).map(|()| {
                if admission.had_log {
                    return LostLogCheckReply::Another;
                }
                let memory = admission.memory();
                memory.recognize(question.voter.id(), question.birth)
            });
            async move { answer }
        });
        let group = raft.clone();
        router.on(REMOVE, move |who, question: EmptyLogJoinRequest| {
            let group = group.clone();
            async move {
                known(&who, &question)?;
                Ok(within(remove(&group, &question.voter)).await)
            }
        });
        let group = raft.clone();
        router.on(ADMIT, move |who, question: EmptyLogJoinRequest| {
            let group = group.clone();
            async move {
                known(&who, &question)?;
                Ok(within(admit(&group, question.voter)).await)
            }
        });
    }
}

fn closed() -> StorageError {
    let why = std::io::Error::other("the voter was shut down");
    crate::single_group_log::failed(ErrorSubject::Store, ErrorVerb::Write, &why)
}

/// Checks that the request comes from the voter that it names. Only a voter itself may report that it has lost its log.
fn known(who: &AuthenticatedRpcCaller, question: &EmptyLogJoinRequest) -> Result<(), String> {
    let node = &question.voter.node;
    who.is_node(node)
        .then_some(())
        .ok_or_else(|| format!("you are not {node}"))
}

async fn within(change: impl Future<Output = Result<(), String>>) -> MembershipOutcome {
    match tokio::time::timeout(CHANGE_TIMEOUT, change).await {
        Ok(Ok(())) => MembershipOutcome::Made,
        Ok(Err(why)) => MembershipOutcome::NotHere(why),
        Err(_) => MembershipOutcome::NotHere(String::from("no quorum answered in time")),
    }
}

/// Removes `voter`, which has lost its log, from the Raft membership. That needs all remaining voters, since one of them may have
/// formed a quorum with it alone.
async fn remove(raft: &Raft, voter: &VoterNodeAddress) -> Result<(), String> {
    let change = ChangeMembers::RemoveVoters(BTreeSet::from([voter.id()]));
    raft.change_membership(change, false)
        .await
        .map(drop)
        .map_err(refusal)
}

/// Adds `voter` as a learner, and promotes it once it has the group's state.
async fn admit(raft: &Raft, voter: VoterNodeAddress) -> Result<(), String> {
    let id = voter.id();
    raft.add_learner(id, voter, true).await.map_err(refusal)?;
    let change = ChangeMembers::AddVoterIds(BTreeSet::from([id]));
    raft.change_membership(change, true)
        .await
        .map(drop)
        .map_err(refusal)
}

fn refusal(e: RaftError<VoterId, ClientWriteError<VoterId, VoterNodeAddress>>) -> String {
    e.to_string()
}
