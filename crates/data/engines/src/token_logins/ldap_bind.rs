//! The two messages of LDAP that the login server supports (RFC 4511, 4.2): a simple bind, and its answer. In BER, of which
//! clients use definite lengths here.

#[derive(Debug, PartialEq, Eq)]
pub(super) enum LdapRequest<'a> {
    /// A simple bind, which checks a name and password.
    Bind {
        /// The LDAP message id, in its original encoding.
        id: &'a [u8],
        name: &'a [u8],
        password: &'a [u8],
    },
    /// Any other request: an unbind, or an unsupported operation.
    Other,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LdapBindReplyCode {
    Success = 0,
    InvalidCredentials = 49,
}

const SEQUENCE: u8 = 0x30;
const INTEGER: u8 = 0x02;
const OCTETS: u8 = 0x04;
const ENUMERATED: u8 = 0x0a;
const BIND: u8 = 0x60;
const BIND_ANSWER: u8 = 0x61;
const SIMPLE: u8 = 0x80;

/// How many bytes the first message of `bytes` has; none while that is not known yet.
///
/// # Errors
/// `()` when the bytes do not start an LDAP message.
pub(super) fn message_bytes(bytes: &[u8]) -> Result<Option<usize>, ()> {
    match bytes {
        [] | [SEQUENCE] => Ok(None),
        [SEQUENCE, rest @ ..] => Ok(length(rest)?.map(|(length, taken)| 1 + taken + length)),
        _ => Err(()),
    }
}

/// Parses one complete LDAP message.
///
/// # Errors
/// `()` when the message is malformed.
pub(super) fn read(message: &[u8]) -> Result<LdapRequest<'_>, ()> {
    let (content, _) = element(message, SEQUENCE)?;
    let (id, rest) = element(content, INTEGER)?;
    if rest.first() != Some(&BIND) {
        return Ok(LdapRequest::Other);
    }
    let (bind, _) = element(rest, BIND)?;
    let (_version, bind) = element(bind, INTEGER)?;
    let (name, way) = element(bind, OCTETS)?;
    if way.first() != Some(&SIMPLE) {
        return Ok(LdapRequest::Other);
    }
    let (password, _) = element(way, SIMPLE)?;
    Ok(LdapRequest::Bind { id, name, password })
}

/// Encodes the response to the LDAP bind with this message id; `why` goes to the engine's log.
pub(super) fn answer(id: &[u8], outcome: LdapBindReplyCode, why: &str) -> Vec<u8> {
    let result = [
        made(ENUMERATED, &[outcome as u8]),
        made(OCTETS, b""),
        made(OCTETS, why.as_bytes()),
    ];
    let content = [made(INTEGER, id), made(BIND_ANSWER, &result.concat())];
    made(SEQUENCE, &content.concat())
}

fn made(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = u32::try_from(content.len()).expect("answers are short");
    let mut element = vec![tag];
    if let Some(short) = u8::try_from(length).ok().filter(|length| *length < 0x80) {
        element.push(short);
    } else {
        element.push(0x84);
        element.extend(length.to_be_bytes());
    }
    element.extend_from_slice(content);
    element
}

/// Parses the first BER element of `bytes`. Returns its content, and the remaining bytes.
fn element(bytes: &[u8], tag: u8) -> Result<(&[u8], &[u8]), ()> {
    let (first, rest) = bytes.split_first().ok_or(())?;
    if *first != tag {
        return Err(());
    }
    let (length, taken) = length(rest)?.ok_or(())?;
    rest[taken..].split_at_checked(length).ok_or(())
}

/// Parses a BER length, and returns it with its encoded size; none if it is incomplete.
fn length(bytes: &[u8]) -> Result<Option<(usize, usize)>, ()> {
    let Some((first, rest)) = bytes.split_first() else {
        return Ok(None);
    };
    let count = usize::from(first & 0x7f);
    if *first < 0x80 {
        return Ok(Some((count, 1)));
    }
    if !(1..=4).contains(&count) {
        return Err(());
    }
    let Some(digits) = rest.get(..count) else {
        return Ok(None);
    };
    let length = digits
        .iter()
        .fold(0, |length, digit| length << 8 | usize::from(*digit));
    Ok(Some((length, 1 + count)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Encodes an LDAP bind request as OpenLDAP's client does.
    fn bind(password: &[u8]) -> Vec<u8> {
        let content = [
            made(INTEGER, &[3]),
            made(OCTETS, b"uid=jane"),
            made(SIMPLE, password),
        ];
        let content = [made(INTEGER, &[1]), made(BIND, &content.concat())];
        made(SEQUENCE, &content.concat())
    }

    #[test]
    fn a_simple_bind_is_read_and_answered() {
        let known = b"0\x14\x02\x01\x01`\x0f\x02\x01\x03\x04\x08uid=jane\x80\x00";
        let name = &b"uid=jane"[..];
        let id = &[1][..];
        let password = &b""[..];
        assert_eq!(read(known), Ok(LdapRequest::Bind { id, name, password }));
        let long = vec![b'x'; 700];
        let message = bind(&long);
        assert_eq!(message_bytes(&message), Ok(Some(message.len())));
        let password = long.as_slice();
        assert_eq!(read(&message), Ok(LdapRequest::Bind { id, name, password }));
        assert_eq!(
            answer(id, LdapBindReplyCode::Success, ""),
            b"0\x0c\x02\x01\x01a\x07\x0a\x01\x00\x04\x00\x04\x00"
        );
        assert_eq!(
            answer(id, LdapBindReplyCode::InvalidCredentials, "no")[9],
            49
        );
    }

    #[test]
    fn what_is_no_simple_bind_is_not_taken_for_one() {
        let good_bye = b"0\x05\x02\x01\x02B\x00";
        assert_eq!(read(good_bye), Ok(LdapRequest::Other));
        let sasl = b"0\x0c\x02\x01\x01`\x07\x02\x01\x03\x04\x00\xa3\x00";
        assert_eq!(read(sasl), Ok(LdapRequest::Other));
        assert_eq!(message_bytes(b"GET / HTTP/1.1"), Err(()));
    }

    proptest! {
        #[test]
        fn a_message_is_whole_with_its_last_byte(password in prop::collection::vec(any::<u8>(), 0..300), cut: prop::sample::Index) {
            let message = bind(&password);
            let part = &message[..cut.index(message.len())];
            let reported = message_bytes(part).unwrap();
            prop_assert!(reported.is_none_or(|bytes| bytes == message.len()));
            prop_assert!(read(part).is_err());
        }

        #[test]
        fn nothing_is_read_that_did_not_come(at: prop::sample::Index, byte: u8) {
            let mut message = bind(b"a password");
            let at = at.index(message.len());
            message[at] = byte;
            if let Ok(LdapRequest::Bind { name, password, .. }) = read(&message) {
                prop_assert!(name.len() + password.len() < message.len());
            }
        }
    }
}
