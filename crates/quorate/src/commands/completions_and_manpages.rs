//! `completions` and `manual`: the command line's own help, in the forms that packages install.

use std::io::Write;
use std::path::Path;

use anyhow::Context;
use clap::CommandFactory;
use clap_complete::Shell;

use crate::cli::Cli;

/// Prints a shell's completion script.
pub(crate) fn completions(shell: Shell) -> anyhow::Result<()> {
    // Buffer the script: the generator panics on a closed pipe.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "quorate", &mut script);
    Ok(std::io::stdout().write_all(&script)?)
}

/// Writes a man page for each command.
pub(crate) fn manual(folder: &Path) -> anyhow::Result<()> {
    // Make man pages world-readable, unlike Quorate's other files.
    nix::sys::stat::umask(nix::sys::stat::Mode::from_bits_truncate(0o022));
    std::fs::create_dir_all(folder)
        .and_then(|()| clap_mangen::generate_to(Cli::command(), folder))
        .with_context(|| format!("cannot write man pages to {}", folder.display()))
}
