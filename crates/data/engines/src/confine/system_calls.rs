//! The system calls that no engine needs. All others are allowed, since each version of an engine uses new ones.

use std::collections::BTreeMap;
use std::io;

use nix::libc;
use seccompiler::{
    BackendError, BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition,
    SeccompFilter, SeccompRule, sock_filter,
};

use crate::fscrypt::REMOVE_KEY;

const REFUSED: &[i64] = &[
    // System calls that inspect or control other processes.
    libc::SYS_ptrace,
    libc::SYS_process_vm_readv,
    libc::SYS_process_vm_writev,
    libc::SYS_pidfd_getfd,
    // System calls that manage namespaces and mounts.
    libc::SYS_unshare,
    libc::SYS_setns,
    libc::SYS_mount,
    libc::SYS_umount2,
    libc::SYS_pivot_root,
    libc::SYS_chroot,
    libc::SYS_fsopen,
    libc::SYS_open_tree,
    libc::SYS_move_mount,
    libc::SYS_open_by_handle_at,
    // System calls that expose or administer kernel facilities.
    libc::SYS_bpf,
    libc::SYS_perf_event_open,
    libc::SYS_userfaultfd,
    libc::SYS_syslog,
    libc::SYS_keyctl,
    libc::SYS_add_key,
    libc::SYS_request_key,
    // System calls that create symlinks and FIFOs, which `landlock_rules` forbids too.
    libc::SYS_symlinkat,
    libc::SYS_mknodat,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_symlink,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_mknod,
];

/// The first system call number of the x32 ABI, which duplicates all calls on x86-64.
const X32: u32 = 0x4000_0000;

/// Builds the seccomp filters. Without Landlock they also disable `io_uring`, whose operations bypass seccomp and can create
/// symlinks.
pub(super) fn filters(has_landlock: bool, is_offline: bool) -> io::Result<[BpfProgram; 2]> {
    let hidden: &[i64] = if has_landlock {
        &[libc::SYS_clone3]
    } else {
        &[libc::SYS_clone3, libc::SYS_io_uring_setup]
    };
    Ok([
        refused(is_offline).map_err(io::Error::other)?,
        absent(hidden),
    ])
}

pub(super) fn apply(filters: &[BpfProgram]) -> io::Result<()> {
    filters
        .iter()
        .try_for_each(|filter| seccompiler::apply_filter(filter))
        .map_err(io::Error::other)
}

fn refused(is_offline: bool) -> Result<BpfProgram, BackendError> {
    let mut rules: BTreeMap<_, _> = REFUSED.iter().map(|call| (*call, Vec::new())).collect();
    rules.extend(is_offline.then(|| (libc::SYS_connect, Vec::new())));
    let new_user = libc::CLONE_NEWUSER as u64;
    for (call, argument, comparison, value) in [
        (
            libc::SYS_clone,
            0,
            SeccompCmpOp::MaskedEq(new_user),
            new_user,
        ),
        // Block `prlimit` on other processes, and the removal of fscrypt keys. The kernel allows both across engines that share
        // an account.
        (libc::SYS_prlimit64, 0, SeccompCmpOp::Ne, 0),
        (libc::SYS_ioctl, 1, SeccompCmpOp::Eq, u64::from(REMOVE_KEY)),
    ] {
        let condition =
            SeccompCondition::new(argument, SeccompCmpArgLen::Dword, comparison, value)?;
        rules.insert(call, vec![SeccompRule::new(vec![condition])?]);
    }
    let refusal = SeccompAction::Errno(libc::EPERM as u32);
    SeccompFilter::new(
        rules,
        SeccompAction::Allow,
        refusal,
        std::env::consts::ARCH.try_into()?,
    )?
    .try_into()
}

/// Builds a seccomp filter that makes `calls` appear unimplemented, because they would bypass the main filter. Seccomp cannot see
/// the flags of `clone3`, and C libraries fall back to `clone`.
fn absent(calls: &[i64]) -> BpfProgram {
    let step = |code: u32, k, jt| sock_filter {
        code: code as u16,
        jt,
        jf: 0,
        k,
    };
    // On a match, each BPF comparison jumps over the remaining ones and the ALLOW instruction.
    let count = calls.len() as u8;
    let mut program = vec![
        step(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0),
        step(libc::BPF_JMP | libc::BPF_JGE, X32, count + 1),
    ];
    program.extend(
        calls
            .iter()
            .zip((1..=count).rev())
            .map(|(call, jump)| step(libc::BPF_JMP | libc::BPF_JEQ, *call as u32, jump)),
    );
    program.push(step(libc::BPF_RET, libc::SECCOMP_RET_ALLOW, 0));
    program.push(step(
        libc::BPF_RET,
        libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32,
        0,
    ));
    program
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn io_uring_is_absent_without_landlock() {
        // Use a new thread, because a seccomp filter applies only to the installing thread and its descendants.
        let confined = std::thread::spawn(|| {
            apply(&filters(false, false).unwrap()).unwrap();
            let probe = format!("syscall({}, 0, 0); exit($! + 0)", libc::SYS_io_uring_setup);
            std::process::Command::new("perl")
                .args(["-e", &probe])
                .status()
                .unwrap()
        });
        assert_eq!(confined.join().unwrap().code(), Some(libc::ENOSYS));
    }

    #[test]
    fn an_offline_process_listens_and_cannot_connect() {
        for (is_offline, error) in [(false, None), (true, Some(libc::EPERM))] {
            let confined = std::thread::spawn(move || {
                apply(&filters(true, is_offline).unwrap()).unwrap();
                let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
                let connected = std::net::TcpStream::connect(listener.local_addr().unwrap());
                connected.err().and_then(|it| it.raw_os_error())
            });
            assert_eq!(confined.join().unwrap(), error);
        }
    }
}
