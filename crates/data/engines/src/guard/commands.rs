//! The node's commands to an engine's supervisor process (guard), one per line.
//!
//! `lease NS` (absolute `CLOCK_BOOTTIME`), `lease none`, `signal NAME`, `kill`.

use super::client::Signal;

/// Maximum length of a command line on the supervisor's pipe. A longer line is dropped.
const LINE_BYTES_MAX: usize = 256;

/// One command from the node to an engine's supervisor process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NodeToGuardMessage {
    /// The engine's lease deadline, as `CLOCK_BOOTTIME` nanoseconds; none for no deadline.
    Lease(Option<u64>),
    /// Sends this signal to the engine's main process.
    Signal(Signal),
    /// Kills all of the engine's processes at once.
    Kill,
}

impl NodeToGuardMessage {
    /// Serializes the command as a newline-terminated line.
    pub(super) fn to_line(self) -> String {
        match self {
            NodeToGuardMessage::Lease(Some(ns)) => format!("lease {ns}\n"),
            NodeToGuardMessage::Lease(None) => String::from("lease none\n"),
            NodeToGuardMessage::Signal(signal) => format!("signal {}\n", signal.name()),
            NodeToGuardMessage::Kill => String::from("kill\n"),
        }
    }

    fn parse(line: &[u8]) -> Option<NodeToGuardMessage> {
        let line = std::str::from_utf8(line).ok()?;
        match line.split_once(' ') {
            Some(("lease", "none")) => Some(NodeToGuardMessage::Lease(None)),
            Some(("lease", ns)) => Some(NodeToGuardMessage::Lease(Some(ns.parse().ok()?))),
            Some(("signal", name)) => Some(NodeToGuardMessage::Signal(Signal::from_name(name)?)),
            None if line == "kill" => Some(NodeToGuardMessage::Kill),
            _ => None,
        }
    }
}

/// Splits the bytes that an engine's supervisor reads from its pipe into line-based commands.
#[derive(Debug, Default)]
pub(super) struct GuardCommandReader {
    pending: Vec<u8>,
}

impl GuardCommandReader {
    /// Takes the next bytes; returns the commands that they complete. Invalid lines are dropped.
    pub(super) fn take(&mut self, bytes: &[u8]) -> Vec<NodeToGuardMessage> {
        let mut commands = Vec::new();
        for byte in bytes {
            if *byte == b'\n' {
                commands.extend(NodeToGuardMessage::parse(&self.pending));
                self.pending.clear();
            } else if self.pending.len() < LINE_BYTES_MAX {
                self.pending.push(*byte);
            }
        }
        commands
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_survive_being_cut_anywhere() {
        let sent = [
            NodeToGuardMessage::Lease(Some(u64::MAX)),
            NodeToGuardMessage::Lease(None),
            NodeToGuardMessage::Signal(Signal::Interrupt),
            NodeToGuardMessage::Kill,
        ];
        let text: String = sent.iter().map(|c| c.to_line()).collect();
        for cut in 0..text.len() {
            let mut reader = GuardCommandReader::default();
            let mut read = reader.take(&text.as_bytes()[..cut]);
            read.extend(reader.take(&text.as_bytes()[cut..]));
            assert_eq!(read, sent);
        }
    }

    #[test]
    fn nonsense_is_dropped() {
        let mut reader = GuardCommandReader::default();
        assert_eq!(
            reader.take(b"lease soon\nsignal KILLALL\n\xff\nkill now\n\n"),
            []
        );
        assert_eq!(reader.take(&[b'x'; 10_000]), []);
        assert_eq!(reader.take(b"\nkill\n"), [NodeToGuardMessage::Kill]);
    }
}
