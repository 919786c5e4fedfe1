//! A streaming parser of a Redis client's requests. Pure.
//!
//! Only logins and `CLIENT` commands are buffered whole. After malformed input the rest passes through unparsed, and the engine
//! rejects it.

use crate::client_access_policy::EngineCredentials;

/// The longest line or login that is buffered. The engines refuse longer lines too.
pub(crate) const HELD_BYTES_MAX: usize = 64 << 10;
/// The most words of a Redis login command, as in `HELLO 3 AUTH user password SETNAME name`.
const LOGIN_WORDS_MAX: usize = 7;
/// Commands whose replies expose no data, and so need not wait until writes are durable. Replicas and agents send them while other
/// replies wait for those very replicas.
const WITHOUT_DATA: [&str; 11] = [
    "auth", "client", "cluster", "command", "hello", "info", "ping", "psync", "readonly",
    "replconf", "sync",
];
const COMMAND_BYTES_MAX: usize = 32;

/// Takes a user and a password, and returns the login that replaces them, if any.
type LoginRewriter<'a> = dyn FnMut(Option<&[u8]>, &[u8]) -> Option<EngineCredentials> + 'a;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum RedisParseState {
    #[default]
    BetweenCommands,
    /// Inside a command: the bytes left of the current argument, and the number of arguments after it.
    InCommand {
        bytes: usize,
        arguments: usize,
    },
    Unread,
}

/// Why the request parser cannot consume more bytes.
pub(crate) enum ParseStopReason {
    Incomplete,
    Malformed,
}

/// Incremental parser of a client's requests.
#[derive(Debug, Default)]
pub(crate) struct RedisRequestParser {
    state: RedisParseState,
    held: Vec<u8>,
    touches_data: bool,
}

impl RedisRequestParser {
    /// Whether the client has sent a command that may read or write data.
    pub(crate) fn touches_data(&self) -> bool {
        self.touches_data
    }

    /// Consumes the client's bytes, and appends those to forward to the server to `out`.
    pub(crate) fn take(&mut self, bytes: &[u8], out: &mut Vec<u8>, check: &mut LoginRewriter<'_>) {
        let mut joined = std::mem::take(&mut self.held);
        let mut rest = bytes;
        if !joined.is_empty() {
            joined.extend_from_slice(bytes);
            rest = &joined;
        }
        while !rest.is_empty() {
            match self.step(rest, out, check) {
                Ok(taken) => rest = &rest[taken..],
                Err(ParseStopReason::Incomplete) if rest.len() <= HELD_BYTES_MAX => break,
                Err(_) => (self.state, self.touches_data) = (RedisParseState::Unread, true),
            }
        }
        self.held.extend_from_slice(rest);
    }

    /// Parses the next part of the client's input, and returns the number of bytes consumed.
    fn step(
        &mut self,
        all: &[u8],
        out: &mut Vec<u8>,
        check: &mut LoginRewriter<'_>,
    ) -> Result<usize, ParseStopReason> {
        let mut rest = all;
        match &mut self.state {
            RedisParseState::Unread => rest = &[],
            RedisParseState::InCommand {
                bytes: 0,
                arguments: 0,
            } => self.state = RedisParseState::BetweenCommands,
            RedisParseState::InCommand { bytes, arguments } if *bytes == 0 => {
                *bytes = count(&mut rest, b'$')? + 2;
                *arguments -= 1;
            }
            RedisParseState::InCommand { bytes, .. } => {
                let passed = rest.len().min(*bytes);
                *bytes -= passed;
                rest = &rest[passed..];
            }
            RedisParseState::BetweenCommands => {
                let words = self.begin_command(&mut rest)?;
                if let Some(other) = replaced(&words, check).or_else(|| refused(&words)) {
                    out.extend_from_slice(&other);
                    return Ok(all.len() - rest.len());
                }
            }
        }
        let taken = all.len() - rest.len();
        out.extend_from_slice(&all[..taken]);
        Ok(taken)
    }

    /// Reads a command's name. Returns the words of a command that it has read whole.
    fn begin_command<'b>(&mut self, rest: &mut &'b [u8]) -> Result<Vec<&'b [u8]>, ParseStopReason> {
        if !rest.starts_with(b"*") {
            let words = line(rest)?.split(u8::is_ascii_whitespace);
            let words: Vec<&[u8]> = words.filter(|word| !word.is_empty()).collect();
            self.touches_data |= words.first().is_some_and(|name| may_touch_data(name));
            return Ok(words);
        }
        let arguments = count(rest, b'*')?
            .checked_sub(1)
            .ok_or(ParseStopReason::Malformed)?;
        let name = argument(rest, COMMAND_BYTES_MAX)?;
        self.touches_data |= may_touch_data(name);
        if arguments >= LOGIN_WORDS_MAX
            || !(is(name, "auth") || is(name, "hello") || is(name, "client"))
        {
            self.state = RedisParseState::InCommand {
                bytes: 0,
                arguments,
            };
            return Ok(Vec::new());
        }
        let others = (0..arguments).map(|_| argument(rest, HELD_BYTES_MAX));
        [Ok(name)].into_iter().chain(others).collect()
    }
}

pub(crate) fn is(word: &[u8], name: &str) -> bool {
    word.eq_ignore_ascii_case(name.as_bytes())
}

fn may_touch_data(command: &[u8]) -> bool {
    !WITHOUT_DATA.iter().any(|name| is(command, name))
}

/// The next line, without its `\n`.
pub(crate) fn line<'b>(rest: &mut &'b [u8]) -> Result<&'b [u8], ParseStopReason> {
    let end = rest.iter().position(|byte| *byte == b'\n');
    let (line, after) = rest.split_at(end.ok_or(ParseStopReason::Incomplete)?);
    *rest = &after[1..];
    Ok(line)
}

/// The number in a line such as `*3` or `$5`.
pub(crate) fn count(rest: &mut &[u8], mark: u8) -> Result<usize, ParseStopReason> {
    let digits = line(rest)?.strip_prefix(&[mark]);
    let digits = digits.and_then(|digits| str::from_utf8(digits.strip_suffix(b"\r")?).ok());
    let number = digits.and_then(|digits| digits.parse::<u32>().ok());
    number
        .map(|number| number as usize)
        .ok_or(ParseStopReason::Malformed)
}

pub(crate) fn argument<'b>(
    rest: &mut &'b [u8],
    bytes_max: usize,
) -> Result<&'b [u8], ParseStopReason> {
    let length = count(rest, b'$')?;
    if length > bytes_max {
        return Err(ParseStopReason::Malformed);
    }
    let (word, after) = rest
        .split_at_checked(length + 2)
        .ok_or(ParseStopReason::Incomplete)?;
    *rest = after;
    Ok(&word[..length])
}

/// The command that the engine gets instead of a client's login command, if the proxy replaces its credentials.
fn replaced(words: &[&[u8]], check: &mut LoginRewriter<'_>) -> Option<Vec<u8>> {
    let (before, user, password, after) = match words {
        [name, password] if is(name, "auth") => (1, None, password, &[][..]),
        [name, user, password] if is(name, "auth") => (1, Some(*user), password, &[][..]),
        [name, _, option, user, password, after @ ..]
            if is(name, "hello") && is(option, "auth") =>
        {
            (3, Some(*user), password, after)
        }
        [name, _, _, _, option, user, password] if is(name, "hello") && is(option, "auth") => {
            (5, Some(*user), password, &[][..])
        }
        _ => return None,
    };
    let login = check(user, password)?;
    let login = [login.user.as_bytes(), login.password.as_bytes()];
    Some(encode(&[&words[..before], &login, after].concat()))
}

/// Replaces a `CLIENT KILL` by address with an unknown subcommand, so that the server's error keeps its place among the replies.
/// Behind the proxy all clients have one socket address, so the kill would disconnect them all, replicas too.
fn refused(words: &[&[u8]]) -> Option<Vec<u8>> {
    let [name, verb, filters @ ..] = words else {
        return None;
    };
    let by_address = filters.len() == 1 || filters.iter().step_by(2).any(|word| is(word, "addr"));
    let words: [&[u8]; 2] = [
        b"CLIENT",
        b"KILL ADDR (clients of this cache share one address: use KILL ID)",
    ];
    (is(name, "client") && is(verb, "kill") && by_address).then(|| encode(&words))
}

/// A command in the form that engines read.
pub(crate) fn encode(words: &[&[u8]]) -> Vec<u8> {
    let mut command = format!("*{}\r\n", words.len()).into_bytes();
    for word in words {
        command.extend_from_slice(format!("${}\r\n", word.len()).as_bytes());
        command.extend_from_slice(word);
        command.extend_from_slice(b"\r\n");
    }
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    fn command(text: &str) -> Vec<u8> {
        encode(&text.split(' ').map(str::as_bytes).collect::<Vec<_>>())
    }

    /// Returns the bytes forwarded to the engine, and whether a command accessed data. Neither may depend on how the input is
    /// split.
    fn passed(input: &[u8]) -> (Vec<u8>, bool) {
        let mut check = |_: Option<&[u8]>, password: &[u8]| {
            (password == b"token").then(|| EngineCredentials {
                user: String::from("ann"),
                password: String::from("inner"),
                lasts: None,
            })
        };
        let [whole, cut @ ..] = [input.len(), 1, 3, 7].map(|piece| {
            let mut requests = RedisRequestParser::default();
            let mut out = Vec::new();
            for bytes in input.chunks(piece) {
                requests.take(bytes, &mut out, &mut check);
            }
            (out, requests.touches_data())
        });
        assert!(cut.iter().all(|other| *other == whole));
        whole
    }

    #[test]
    fn each_form_of_login_is_replaced_and_nothing_else() {
        for (given, wanted) in [
            ("auth ann token", "auth ann inner"),
            ("AUTH token", "AUTH ann inner"),
            ("AUTH ann other", "AUTH ann other"),
            (
                "HELLO 3 AUTH ann token SETNAME a",
                "HELLO 3 AUTH ann inner SETNAME a",
            ),
            (
                "HELLO 2 SETNAME a auth ann token",
                "HELLO 2 SETNAME a auth ann inner",
            ),
            ("ECHO token", "ECHO token"),
        ] {
            let between = |text| [command("SET a 1"), command(text), command("GET a")].concat();
            assert_eq!(passed(&between(given)).0, between(wanted), "{given}");
        }
        assert_eq!(passed(b"AUTH ann token\r\n").0, command("AUTH ann inner"));
    }

    #[test]
    fn a_login_inside_a_value_stays_a_value() {
        let input = encode(&[b"SET", b"a", &command("AUTH ann token")]);
        assert_eq!(passed(&input), (input, true));
    }

    #[test]
    fn a_replica_touches_no_data() {
        let handshake = [
            "PING",
            "AUTH replica secret",
            "REPLCONF capa eof",
            "PSYNC ? -1",
        ];
        let input = [handshake.map(command).concat(), b"\n".to_vec()].concat();
        assert_eq!(passed(&input), (input, false));
        assert!(passed(b"get a\r\n").1);
    }

    #[test]
    fn rubbish_passes_unread_and_counts_as_data() {
        let rubbish: [&[u8]; 4] = [b"*x\r\n", b"*0\r\n", b"*1\r\n$99999999999\r\n", b"*2\n"];
        for start in rubbish {
            let input = [start, &command("AUTH ann token")].concat();
            assert_eq!(passed(&input), (input, true));
        }
        let mut requests = RedisRequestParser::default();
        let mut out = Vec::new();
        requests.take(&vec![b'a'; HELD_BYTES_MAX + 1], &mut out, &mut |_, _| None);
        assert_eq!(out.len(), HELD_BYTES_MAX + 1);
    }
}
