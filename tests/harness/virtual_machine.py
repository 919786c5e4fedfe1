"""Runs a command under Debian's kernel in QEMU. The guest has an overlay of this host's files, and no network."""

import lzma
import shlex
import shutil
import subprocess

from .region import ROOT, TARGET

_KERNEL = TARGET / "kernel"
# In the order of their dependencies.
_MODULES = ("netfs", "9pnet", "9pnet_virtio", "9p", "overlay")
_SUCCEEDED = "the guest's command succeeded"
_INIT = """#!/busybox sh
set -e
for module in {modules}; do /busybox insmod /$module.ko; done
/busybox mkdir /lower /changes /host
/busybox mount -t 9p -o ro,trans=virtio,cache=loose,msize=512000 host /lower
/busybox mount -t tmpfs changes /changes
/busybox mkdir /changes/upper /changes/work
/busybox mount -t overlay -o lowerdir=/lower,upperdir=/changes/upper,workdir=/changes/work root /host
/busybox mount -t proc proc /host/proc
/busybox mount -t sysfs sysfs /host/sys
/busybox mount -t cgroup2 cgroup2 /host/sys/fs/cgroup
/busybox mount -t devtmpfs dev /host/dev
/busybox mkdir /host/dev/shm
/busybox mount -t tmpfs shm /host/dev/shm
/busybox mount -t tmpfs -o mode=755 run /host/run
/busybox ip link set lo up
export PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/run
exec /busybox switch_root /host /bin/sh -c {script}
"""
_LIBRARIES = _KERNEL / "usr/lib/x86_64-linux-gnu"
# QEMU is only unpacked, and runs with the libraries and firmware beside it.
_QEMU = [
    *("env", f"QEMU_MODULE_DIR={_LIBRARIES}/qemu", _LIBRARIES / "ld-linux-x86-64.so.2", "--library-path", _LIBRARIES),
    *(_KERNEL / "usr/bin/qemu-system-x86_64", "-L", _KERNEL / "usr/share/qemu", "-L", _KERNEL / "usr/share/seabios"),
]
_MACHINE = """-accel tcg -smp 2 -m 4G -nodefaults -nic none -display none -serial stdio -no-reboot
    -virtfs local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap"""


def run_in_guest(command, folder, within):
    """Prints the guest's console, and asserts that the command succeeds. `folder` must be empty."""
    assert _KERNEL.is_dir(), f"{_KERNEL} is missing: run `make kernel`"
    (kernel,) = _KERNEL.glob("boot/vmlinuz-*")
    script = f'cd {shlex.quote(str(ROOT))} && {shlex.join(command)} && echo "{_SUCCEEDED}"'
    # `stty` waits until the console has drained. The reboot ends QEMU.
    script += "; stty sane; echo b >/proc/sysrq-trigger"
    boot = ["-kernel", kernel, "-initrd", _pack_initramfs(folder, script)]
    boot += ["-append", "console=ttyS0 quiet panic=-1 no_timer_check mitigations=off"]
    console = folder / "console"
    try:
        with console.open("wb") as output:
            qemu = [*_QEMU, *_MACHINE.split(), *boot]
            subprocess.run(qemu, stdin=subprocess.DEVNULL, stdout=output, timeout=within, check=True)
    finally:
        printed = console.read_text(errors="replace")
        print(printed)
    assert _SUCCEEDED in printed, "the command failed in the guest: see its console"


def _pack_initramfs(folder, script):
    busybox = shutil.copy(_KERNEL / "usr/bin/busybox", folder)
    for name in _MODULES:
        (module,) = _KERNEL.glob(f"usr/lib/modules/**/{name}.ko.xz")
        (folder / f"{name}.ko").write_bytes(lzma.decompress(module.read_bytes()))
    init = folder / "init"
    init.write_text(_INIT.format(modules=" ".join(_MODULES), script=shlex.quote(script)))
    init.chmod(0o755)
    names = "\n".join(file.name for file in folder.iterdir())
    packed = folder / "initramfs"
    packed.write_bytes(subprocess.check_output([busybox, "cpio", "-o", "-H", "newc"], input=names.encode(), cwd=folder))
    return packed
