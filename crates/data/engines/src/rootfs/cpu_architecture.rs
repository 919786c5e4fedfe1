//! Detects an executable's CPU architecture.

use std::fmt;

/// A program's architecture, from ELF's `e_machine`; none without an ELF header, as for a script.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct CpuArchitecture(Option<u16>);

impl CpuArchitecture {
    /// The number of ELF header bytes needed to find the CPU architecture.
    pub(super) const BYTES: usize = 20;

    /// Parses the CPU architecture from an executable's first bytes.
    pub(super) fn of(start: &[u8; CpuArchitecture::BYTES]) -> CpuArchitecture {
        let number = [start[18], start[19]];
        let number = match start[5] {
            2 => u16::from_be_bytes(number),
            _ => u16::from_le_bytes(number),
        };
        CpuArchitecture(start.starts_with(b"\x7fELF").then_some(number))
    }
}

impl fmt::Display for CpuArchitecture {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            None => f.write_str("no processor"),
            Some(3) => f.write_str("i386"),
            Some(21) => f.write_str("ppc64le"),
            Some(22) => f.write_str("s390x"),
            Some(40) => f.write_str("arm"),
            Some(62) => f.write_str("amd64"),
            Some(183) => f.write_str("arm64"),
            Some(243) => f.write_str("riscv64"),
            Some(number) => write!(f, "processor number {number}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_header_of_a_program_names_its_processor() {
        let mut start = [0; CpuArchitecture::BYTES];
        assert_eq!(CpuArchitecture::of(&start).to_string(), "no processor");
        start[..6].copy_from_slice(b"\x7fELF\x02\x01");
        start[18] = 183;
        assert_eq!(CpuArchitecture::of(&start).to_string(), "arm64");
        start[5] = 2;
        start[18..].copy_from_slice(&[0, 22]);
        assert_eq!(CpuArchitecture::of(&start).to_string(), "s390x");
    }
}
