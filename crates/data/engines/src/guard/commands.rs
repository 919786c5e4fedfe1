//! The node's commands to an engine's supervisor process (guard), one per line.
//!
//! `lease NS` (absolute `CLOCK_BOOTTIME`), `lease none`, `signal NAME`, `kill`.

use super::client::Signal;

/// Maximum length of a command line on the supervisor's pipe. A longer line is dropped.
const LINE_BYTES_MAX: usize = 256;

/// One command from the node to an engine's supervisor process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Command {
    /// The engine's lease deadline, as `CLOCK_BOOTTIME` nanoseconds; none for no deadline.
    Lease(Option<u64>),
    /// Sends this signal to the engine's main process.
    Signal(Signal),
    /// Kills all of the engine's processes at once.
    Kill,
}

impl Command {
    /// Serializes the command as a newline-terminated line.
    pub(super) fn to_line(self) -> String {
        match self {
            Command::Lease(Some(ns)) => format!("lease {ns}\n"),
            Command::Lease(None) => String::from("lease none\n"),
            Command::Signal(signal) => format!("signal {}\n", signal.name()),
            Command::Kill => String::from("kill\n"),
        }
    }

    fn parse(line: &[u8]) -> Option<Command> {
        let line = std::str::from_utf8(line).ok()?;
        match line.split_once(' ') {
            Some(("lease", "none")) => Some(Command::Lease(None)),
            Some(("lease", ns)) => Some(Command::Lease(Some(ns.parse().ok()?))),
            Some(("signal", name)) => Some(Command::Signal(Signal::from_name(name)?)),
            None if line == "kill" => Some(Command::Kill),
            _ => None,
        }
    }
}

/// Splits the bytes that an engine's supervisor reads from its pipe into line-based commands.
#[derive(Debug, Default)]
pub(super) struct CommandReader {
    pending: Vec<u8>,
}

impl CommandReader {
    /// Takes the next bytes; returns the commands that they complete. Invalid lines are dropped.
    pub(super) fn take(&mut self, bytes: &[u8]) -> Vec<Command> {
        let mut commands = Vec::new();
        for byte in bytes {
            if *byte == b'\n' {
                commands.extend(Command::parse(&self.pending));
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
            Command::Lease(Some(u64::MAX)),
            Command::Lease(None),
            Command::Signal(Signal::Interrupt),
            Command::Kill,
        ];
        let text: String = sent.iter().map(|c| c.to_line()).collect();
        for cut in 0..text.len() {
            let mut reader = CommandReader::default();
            let mut read = reader.take(&text.as_bytes()[..cut]);
            read.extend(reader.take(&text.as_bytes()[cut..]));
            assert_eq!(read, sent);
        }
    }

    #[test]
    fn nonsense_is_dropped() {
        let mut reader = CommandReader::default();
        assert_eq!(
            reader.take(b"lease soon\nsignal KILLALL\n\xff\nkill now\n\n"),
            []
        );
        assert_eq!(reader.take(&[b'x'; 10_000]), []);
        assert_eq!(reader.take(b"\nkill\n"), [Command::Kill]);
    }
}
