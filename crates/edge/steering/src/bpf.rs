//! Wrappers for `bpf(2)`, and the BPF program that steers connections.
//!
//! Plain calls rather than a library: the program has thirty instructions, and what libraries bring is for programs that a
//! compiler has made.
//!
//! Every `unsafe` here rests on the same two things. The structures have the layout that `linux/bpf.h` gives the command, without gaps that
//! could hold rubbish. Pointers in them lead to memory that outlives the call, which the kernel does not keep.
#![allow(unsafe_code)]

use std::io;
use std::mem::size_of;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};

const MAP_CREATE: libc::c_int = 0;
const MAP_LOOKUP: libc::c_int = 1;
const MAP_UPDATE: libc::c_int = 2;
const MAP_DELETE: libc::c_int = 3;
const PROG_LOAD: libc::c_int = 5;
const LINK_CREATE: libc::c_int = 28;

const MAP_TYPE_SOCKHASH: u32 = 18;
const PROG_TYPE_SK_LOOKUP: u32 = 30;
const ATTACH_SK_LOOKUP: u32 = 36;

/// Maximum endpoints that can be steered at a time.
const ENTRIES_MAX: u32 = 4_096;

#[repr(C)]
struct BpfMapCreateAttr {
    map_type: u32,
    key_size: u32,
    value_size: u32,
    max_entries: u32,
    map_flags: u32,
}

#[repr(C)]
struct BpfMapElementAttr {
    map: u32,
    _gap: u32,
    key: u64,
    value: u64,
    flags: u64,
}

#[repr(C)]
struct BpfProgramLoadAttr {
    program_type: u32,
    instruction_count: u32,
    instructions: u64,
    license: u64,
    log_level: u32,
    log_size: u32,
    log: u64,
    kernel_version: u32,
    flags: u32,
    name: [u8; 16],
    interface: u32,
    attach_type: u32,
}

#[repr(C)]
struct BpfLinkCreateAttr {
    program: u32,
    target: u32,
    attach_type: u32,
    flags: u32,
}

/// The BPF map's key: an IP address in network byte order, and a port in host byte order. The other family's address is zero.
#[repr(C)]
struct BpfMapKey {
    v4: [u8; 4],
    v6: [u8; 16],
    port: u32,
}

impl From<SocketAddr> for BpfMapKey {
    fn from(address: SocketAddr) -> BpfMapKey {
        let (v4, v6) = match address.ip() {
            IpAddr::V4(ip) => (ip.octets(), [0; 16]),
            IpAddr::V6(ip) => ([0; 4], ip.octets()),
        };
        BpfMapKey {
            v4,
            v6,
            port: address.port().into(),
        }
    }
}

/// One instruction, as `struct bpf_insn` has it.
#[repr(C)]
#[derive(Clone, Copy)]
struct BpfInstruction {
    code: u8,
    /// The destination register in the low four bits, and the source register in the high four.
    registers: u8,
    offset: i16,
    value: i32,
}

const fn op(code: u8, to: u8, from: u8, offset: i16, value: i32) -> BpfInstruction {
    BpfInstruction {
        code,
        registers: to | (from << 4),
        offset,
        value,
    }
}

const COPY: u8 = 0xbf;
const SET: u8 = 0xb7;
const ADD: u8 = 0x07;
const LOAD_WORD: u8 = 0x61;
const STORE_WORD: u8 = 0x63;
const LOAD_MAP: u8 = 0x18;
const CALL: u8 = 0x85;
const SKIP_IF: u8 = 0x15;
const RETURN: u8 = 0x95;
/// The source register value of a `LOAD_MAP` instruction, which marks its immediate as a map's file descriptor.
const IS_MAP: u8 = 1;
const LOOK_UP: i32 = 1;
const RELEASE: i32 = 86;
const ASSIGN: i32 = 124;
/// The offset in `struct bpf_sk_lookup` of `local_ip4`, `local_ip6` and `local_port`, which lie there as in a [`BpfMapKey`].
const LOCAL: i16 = 40;
const KEY_BYTES: i16 = 24;
const PASS: i32 = 1;

/// The BPF program: it looks up a new connection's destination address in the map, and assigns the connection to the socket
/// found.
fn program(map: RawFd) -> Vec<BpfInstruction> {
    let mut program = vec![op(COPY, 6, 1, 0, 0)];
    for word in (0..KEY_BYTES).step_by(4) {
        program.push(op(LOAD_WORD, 2, 6, LOCAL + word, 0));
        program.push(op(STORE_WORD, 10, 2, word - KEY_BYTES, 0));
    }
    program.extend([
        op(LOAD_MAP, 1, IS_MAP, 0, map),
        op(0, 0, 0, 0, 0),
        op(COPY, 2, 10, 0, 0),
        op(ADD, 2, 0, 0, (-KEY_BYTES).into()),
        op(CALL, 0, 0, 0, LOOK_UP),
        op(SKIP_IF, 0, 0, 7, 0),
        op(COPY, 7, 0, 0, 0),
        op(COPY, 1, 6, 0, 0),
        op(COPY, 2, 7, 0, 0),
        op(SET, 3, 0, 0, 0),
        op(CALL, 0, 0, 0, ASSIGN),
        op(COPY, 1, 7, 0, 0),
        op(CALL, 0, 0, 0, RELEASE),
        op(SET, 0, 0, 0, PASS),
        op(RETURN, 0, 0, 0, 0),
    ]);
    program
}

fn call<T>(command: libc::c_int, attributes: &mut T) -> io::Result<libc::c_int> {
    let size = size_of::<T>();
    // SAFETY: see the head of this file.
    let result =
        unsafe { libc::syscall(libc::SYS_bpf, command, std::ptr::from_mut(attributes), size) };
    if result < 0 {
        return Err(io::Error::last_os_error());
    }
    libc::c_int::try_from(result).map_err(io::Error::other)
}

fn make<T>(command: libc::c_int, mut attributes: T) -> io::Result<OwnedFd> {
    let descriptor = call(command, &mut attributes)?;
    // SAFETY: the commands that make something return a new descriptor, which nobody else has.
    Ok(unsafe { OwnedFd::from_raw_fd(descriptor) })
}

fn raw(descriptor: BorrowedFd<'_>) -> u32 {
    descriptor.as_raw_fd().cast_unsigned()
}

fn size<T>() -> u32 {
    u32::try_from(size_of::<T>()).unwrap_or(u32::MAX)
}

fn address_of<T>(value: &T) -> u64 {
    std::ptr::from_ref(value).addr() as u64
}

/// The map from addresses to listening sockets.
pub(super) fn make_map() -> io::Result<OwnedFd> {
    let attributes = BpfMapCreateAttr {
        map_type: MAP_TYPE_SOCKHASH,
        key_size: size::<BpfMapKey>(),
        value_size: size::<u64>(),
        max_entries: ENTRIES_MAX,
        map_flags: 0,
    };
    make(MAP_CREATE, attributes)
}

pub(super) fn load_program(map: BorrowedFd<'_>) -> io::Result<OwnedFd> {
    let instructions = program(map.as_raw_fd());
    let license = c"Apache-2.0";
    let attributes = BpfProgramLoadAttr {
        program_type: PROG_TYPE_SK_LOOKUP,
        instruction_count: u32::try_from(instructions.len()).map_err(io::Error::other)?,
        instructions: instructions.as_ptr().addr() as u64,
        license: license.as_ptr().addr() as u64,
        log_level: 0,
        log_size: 0,
        log: 0,
        kernel_version: 0,
        flags: 0,
        // The name must be NUL-terminated.
        name: *b"quorate_steers\0\0",
        interface: 0,
        attach_type: ATTACH_SK_LOOKUP,
    };
    make(PROG_LOAD, attributes)
}

/// Attaches the BPF program to a network namespace. It stays attached until the returned descriptor is closed.
pub(super) fn attach(program: BorrowedFd<'_>, network: BorrowedFd<'_>) -> io::Result<OwnedFd> {
    let attributes = BpfLinkCreateAttr {
        program: raw(program),
        target: raw(network),
        attach_type: ATTACH_SK_LOOKUP,
        flags: 0,
    };
    make(LINK_CREATE, attributes)
}

/// Runs a `bpf(2)` command on one map element. `value` is None for commands that take no value.
fn element(map: BorrowedFd<'_>, key: &BpfMapKey, value: Option<&mut u64>) -> BpfMapElementAttr {
    BpfMapElementAttr {
        map: raw(map),
        _gap: 0,
        key: address_of(key),
        value: value.map_or(0, |value| std::ptr::from_mut(value).addr() as u64),
        flags: 0,
    }
}

pub(super) fn insert(
    map: BorrowedFd<'_>,
    at: SocketAddr,
    listener: BorrowedFd<'_>,
) -> io::Result<()> {
    let mut socket = u64::from(raw(listener));
    call(MAP_UPDATE, &mut element(map, &at.into(), Some(&mut socket))).map(drop)
}

pub(super) fn remove(map: BorrowedFd<'_>, at: SocketAddr) -> io::Result<()> {
    call(MAP_DELETE, &mut element(map, &at.into(), None)).map(drop)
}

pub(super) fn has(map: BorrowedFd<'_>, at: SocketAddr) -> bool {
    call(MAP_LOOKUP, &mut element(map, &at.into(), Some(&mut 0))).is_ok()
}
