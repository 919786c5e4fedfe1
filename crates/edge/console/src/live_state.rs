//! The latest state that the web console shows, in keyed parts that update independently.
//!
//! One part that waits for a paused node delays no other part. A slow browser skips intermediate states, so nothing queues for it.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use serde::Serialize;
use serde_json::Value;
use tokio::sync::watch;

use quorate_base::UnixMillis;

/// One keyed value of the console's state, and the server-sent event that carries it.
#[derive(Debug)]
struct LiveStateEntry {
    value: Value,
    event: Bytes,
}

type LiveStateEntriesByKey = BTreeMap<String, Arc<LiveStateEntry>>;

/// The latest state that the console shows, shared with all browsers' event streams. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct LiveState(Arc<watch::Sender<LiveStateEntriesByKey>>);

impl LiveState {
    /// Updates one keyed part of the console's state. Browsers are notified only if it changed.
    pub fn show(&self, key: &str, value: &impl Serialize) {
        let value = serde_json::to_value(value).expect("parts are plain data");
        self.0.send_if_modified(|parts| {
            if parts.get(key).is_some_and(|part| part.value == value) {
                return false;
            }
            // Serialized JSON has no line breaks, so a user's text cannot end the server-sent event early.
            let body = serde_json::json!({"key": key, "at": UnixMillis::now(), "value": &value});
            let event = Bytes::from(format!("data: {body}\n\n"));
            parts.insert(key.to_owned(), Arc::new(LiveStateEntry { value, event }));
            true
        });
    }

    /// Drops the parts of the console's state whose keys have this prefix, as they are no longer refreshed.
    pub fn forget(&self, prefix: &str) {
        self.0
            .send_modify(|parts| parts.retain(|key, _| !key.starts_with(prefix)));
    }

    pub(crate) fn reader(&self) -> StateSubscriber {
        let mut parts = self.0.subscribe();
        parts.mark_changed();
        StateSubscriber {
            parts,
            sent: LiveStateEntriesByKey::new(),
        }
    }

    pub(crate) fn readers(&self) -> usize {
        self.0.receiver_count()
    }

    /// Waits until the last subscriber has disconnected.
    pub(crate) async fn wait_until_unwatched(&self) {
        self.0.closed().await;
    }
}

/// One browser's cursor in the stream of changes.
pub(crate) struct StateSubscriber {
    parts: watch::Receiver<LiveStateEntriesByKey>,
    sent: LiveStateEntriesByKey,
}

impl StateSubscriber {
    /// The server-sent events for all console state that has changed since the last call; none once its publisher is gone.
    pub(crate) async fn next(&mut self) -> Option<Bytes> {
        loop {
            self.parts.changed().await.ok()?;
            let parts = self.parts.borrow_and_update().clone();
            let is_sent = |key, part| self.sent.get(key).is_some_and(|s| Arc::ptr_eq(s, part));
            let fresh = parts.iter().filter(|(key, part)| !is_sent(*key, part));
            let events: Vec<&[u8]> = fresh.map(|(_, part)| &part.event[..]).collect();
            let events = events.concat();
            self.sent = parts;
            if !events.is_empty() {
                return Some(events.into());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_reader_gets_everything_once_and_then_the_newest_state_of_what_changed() {
        let board = LiveState::default();
        board.show("a", &1);
        board.show("b", &"line\n\ndata: forged");
        let mut reader = board.reader();
        let mut next = async || String::from_utf8(reader.next().await.unwrap().into()).unwrap();
        assert_eq!(next().await.matches("\n\n").count(), 2);
        board.show("b", &"line\n\ndata: forged");
        board.show("a", &2);
        board.show("a", &3);
        let events = next().await;
        assert_eq!(events.matches("\n\n").count(), 1);
        assert!(events.contains(r#""value":3"#), "{events}");
    }
}
