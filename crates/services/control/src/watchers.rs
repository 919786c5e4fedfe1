//! Subscriptions to parts of a catalog view, so that a change wakes only the tasks that it concerns.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard};

use tokio::sync::watch;

use crate::key_value_map::KeyChange;

type WatchersByKey = HashMap<String, Vec<watch::Sender<()>>>;

#[derive(Default)]
pub(crate) struct KeyWatchers(Mutex<WatchersByKey>);

impl KeyWatchers {
    pub(crate) fn add(&self, keys: &[String]) -> watch::Receiver<()> {
        assert!(!keys.is_empty(), "a watch without keys would be closed");
        let (sender, receiver) = watch::channel(());
        let mut by_key = self.lock();
        by_key.retain(|_, senders| {
            senders.retain(|sender| !sender.is_closed());
            !senders.is_empty()
        });
        for key in keys {
            by_key.entry(key.clone()).or_default().push(sender.clone());
        }
        receiver
    }

    pub(crate) fn notify(&self, changes: &[KeyChange]) {
        let by_key = self.lock();
        for KeyChange { key, .. } in changes {
            let prefixes = key.match_indices('/').map(|(at, _)| &key[..=at]);
            let watched = prefixes
                .chain([key.as_str()])
                .filter_map(|key| by_key.get(key));
            watched.flatten().for_each(|sender| sender.send_replace(()));
        }
    }

    pub(crate) fn notify_all(&self) {
        self.lock()
            .values()
            .flatten()
            .for_each(|sender| sender.send_replace(()));
    }

    fn lock(&self) -> MutexGuard<'_, WatchersByKey> {
        self.0.lock().expect("no holder of the lock panics")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_wakes_the_watchers_of_its_key_and_its_prefixes() {
        let watchers = KeyWatchers::default();
        let keys = [
            "rds/",
            "rds/instance/",
            "rds/instance/db10",
            "rds/instance/db1",
            "rds/event/",
        ];
        let receivers = keys.map(|key| watchers.add(&[key.to_owned()]));
        watchers.notify(&[KeyChange {
            key: String::from("rds/instance/db10"),
            entry: None,
        }]);
        let woken = receivers.map(|receiver| receiver.has_changed().unwrap());
        assert_eq!(woken, [true, true, true, false, false]);
    }
}
