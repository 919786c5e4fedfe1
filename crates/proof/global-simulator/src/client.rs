//! Clients that write and read in all regions, and record the responses.

use std::sync::Arc;

use quorate_dynamo_global::{
    self as protocol, PartitionLeaderHandle, ReplicationError, StrongWriteOutcome,
};
use quorate_dynamo_lang::{AttributeValue, Item};
use quorate_dynamo_store::{HashedItemKey, WriteOp};
use quorate_oracle::convergence::GlobalTableWrite;
use quorate_oracle::linearizability::{RegisterOperation, RegisterRequest, RegisterResponse};

use crate::partition_leader::SimulatedPartitionLeader;
use crate::simulated_environment::{ConsistencyMode, InjectedBug, Simulation};

pub(crate) const KEY: &str = "k";
const VALUE: &str = "v";
/// The number of keys in use at a time. Clients move on to new keys, so that later writes cannot hide an error.
const KEYS_AT_ONCE: u64 = 4;
const NEW_KEY_EVERY_US: u64 = 400_000;

fn text<'i>(item: &'i Item, name: &str) -> &'i str {
    match &item[name] {
        AttributeValue::S(text) => text,
        other => unreachable!("clients write no {other:?}"),
    }
}

/// An item's key and value.
pub(crate) fn entry_of(item: &Item) -> (String, u64) {
    (
        text(item, KEY).to_owned(),
        text(item, VALUE).parse().expect("clients write numbers"),
    )
}

struct ClientRequest {
    seat: SimulatedPartitionLeader,
    name: String,
    item: Item,
    key: HashedItemKey,
}

pub(crate) async fn work(world: Arc<Simulation>, mode: ConsistencyMode, client: u32) {
    while !world.state().is_calm {
        world.pause(400).await;
        let serving: Vec<_> = world
            .state()
            .replicas
            .values()
            .filter(|replica| replica.record().serves)
            .cloned()
            .collect();
        let replica = world.pick(&serving);
        let start_us = world.elapsed_us();
        let name = (start_us / NEW_KEY_EVERY_US + world.below(KEYS_AT_ONCE)).to_string();
        let item = Item::from([(KEY.to_owned(), AttributeValue::S(name.clone()))]);
        let key = replica
            .seat_at(0)
            .partition()
            .key(&item)
            .expect("the key fits");
        let request = ClientRequest {
            seat: replica.seat_at(key.position()),
            name,
            item,
            key,
        };
        let (action, answer) = match (world.below(5) < 2, mode) {
            (true, ConsistencyMode::Strong) => (
                RegisterRequest::Read,
                request
                    .read()
                    .await
                    .map_or(RegisterResponse::Failed, RegisterResponse::Found),
            ),
            (true, ConsistencyMode::Eventual) => {
                request.write(None).await;
                continue;
            }
            (false, _) => {
                let value = world.number();
                match request.write(Some(value)).await {
                    // Record the put as a compare-and-set, so that the linearizability checker also verifies the old value that the
                    // put returned.
                    (RegisterResponse::Done, expected) => (
                        RegisterRequest::CompareAndSet { expected, value },
                        RegisterResponse::Done,
                    ),
                    (other, _) => (RegisterRequest::Put(value), other),
                }
            }
        };
        if mode == ConsistencyMode::Strong {
            world.state().operations.push(RegisterOperation {
                key: request.name,
                client,
                start_us,
                end_us: world.elapsed_us(),
                action,
                answer,
            });
        }
    }
}

impl ClientRequest {
    async fn read(&self) -> Result<Option<u64>, ReplicationError> {
        let world = &self.seat.replica.world;
        let partition = self.seat.partition();
        if partition.is_strong() && world.flaw != Some(InjectedBug::ReadAtHome) {
            let is_scan = world.below(8) == 0;
            protocol::catch_up(
                &self.seat,
                if is_scan {
                    partition.spec().range.into()
                } else {
                    self.key.clone().into()
                },
            )
            .await?;
        }
        self.seat.confirm().await?;
        Ok(partition.get(&self.item)?.map(|item| entry_of(&item).1))
    }

    /// Puts a value, or deletes the item. Returns the response, and the value that the write replaced.
    async fn write(&self, value: Option<u64>) -> (RegisterResponse, Option<u64>) {
        let world = &self.seat.replica.world;
        let member = self.seat.replica.id;
        let start_us = world.elapsed_us();
        let mut item = self.item.clone();
        item.extend(value.map(|value| (VALUE.to_owned(), AttributeValue::S(value.to_string()))));
        let op = match value {
            Some(_) => WriteOp::Put {
                item,
                condition: None,
            },
            None => WriteOp::Delete {
                key: item,
                condition: None,
            },
        };
        let is_strong = self.seat.partition().is_strong();
        let (answer, replaced) = match self.carry_out(&op).await {
            Ok(StrongWriteOutcome::Done(answer)) => (
                RegisterResponse::Done,
                answer.old.map(|old| entry_of(&old).1),
            ),
            Err(ReplicationError::Unknown(_)) => (RegisterResponse::Unknown, None),
            refused => {
                world.state().conflicts +=
                    usize::from(matches!(refused, Ok(StrongWriteOutcome::Conflict)));
                return (RegisterResponse::Failed, None);
            }
        };
        let end_us = (answer == RegisterResponse::Done).then(|| world.elapsed_us());
        let write = GlobalTableWrite {
            key: self.name.clone(),
            region: member.0.to_string(),
            value,
            replaced,
            start_us,
            end_us,
        };
        if is_strong && end_us.is_some() {
            world.state().agreed.push(write.clone());
        }
        world.state().writes.push((member, write));
        (answer, replaced)
    }

    async fn carry_out(&self, op: &WriteOp) -> Result<StrongWriteOutcome, ReplicationError> {
        let seat = &self.seat;
        if seat.partition().is_strong() {
            return protocol::write(seat, &self.key, op).await;
        }
        let hold = seat.hold(std::slice::from_ref(&self.key)).await?;
        let evaluated = seat.partition().evaluate(seat.now_ms(), op, &hold.latch)?;
        if let Some(effect) = evaluated.effect
            && !seat.propose(effect, Some(hold)).await?
        {
            return Err(ReplicationError::unavailable("the log has refused it"));
        }
        Ok(StrongWriteOutcome::Done(Box::new(evaluated.answer)))
    }
}
