//! Raises the limit of open files, because every connection needs a file descriptor.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

const LOG_TARGET: &str = "cairn_node::api::server::descriptors";

/// File descriptors that connections must leave for the store, the search index, the mesh and the ordered log.
const RESERVED_DESCRIPTORS: usize = 1024;

/// Raises the limit for this process as far as allowed. Returns how many of the `wanted_connections` fit.
pub fn raise_limit(wanted_connections: usize) -> usize {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let raised = highest_soft_limit(current, maximum);
    let limit = match setrlimit(Resource::Nofile, Rlimit { current: raised, maximum }) {
        Ok(()) => raised,
        Err(error) => {
            tracing::debug!(
                target: LOG_TARGET, %error, "the limit of file descriptors stays as it is"
            );
            current
        }
    };
    let descriptors =
        limit.map_or(usize::MAX, |limit| usize::try_from(limit).unwrap_or(usize::MAX));
    let connections = possible_connections(wanted_connections, descriptors);
    if connections < wanted_connections {
        tracing::warn!(
            target: LOG_TARGET,
            descriptors,
            connections,
            asked = wanted_connections,
            "too few file descriptors for all connections: `ulimit -Hn` says how many there may be"
        );
    }
    connections
}

/// `None` means no limit. macOS reports that as the hard limit, but may refuse a soft limit above its `OPEN_MAX`.
fn highest_soft_limit(soft: Option<u64>, hard: Option<u64>) -> Option<u64> {
    const OPEN_MAX: u64 = 10_240;
    hard.or(soft.map(|soft| soft.max(OPEN_MAX)))
}

fn possible_connections(wanted_connections: usize, descriptors: usize) -> usize {
    // With a low limit, only a quarter is reserved for the rest of the process.
    let reserved = RESERVED_DESCRIPTORS.min(descriptors / 4);
    // At least one connection is allowed, so that a lack of descriptors makes `accept` fail and warn.
    wanted_connections.min(descriptors - reserved).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn descriptors_are_reserved_for_other_files() {
        #[rustfmt::skip]
        let table = [
            (16_384, usize::MAX, 16_384, "no limit"),
            (16_384, 20_000,     16_384, "a limit that is wide enough"),
            (16_384, 10_000,      8_976, "a narrow one"),
            (16_384,  1_024,        768, "very few"),
            (    10,      0,          1, "none: one is still allowed, so that `accept` fails and warns"),
        ];
        for (wanted, descriptors, possible, why) in table {
            assert_eq!(possible_connections(wanted, descriptors), possible, "{why}");
        }
    }

    #[test]
    fn the_soft_limit_is_raised_to_the_hard_one() {
        raise_limit(1);
        let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
        assert_eq!(current, highest_soft_limit(current, maximum));
    }

    #[test]
    fn without_a_hard_limit_the_soft_one_is_raised_to_what_macos_accepts() {
        assert_eq!(highest_soft_limit(Some(256), Some(4096)), Some(4096));
        assert_eq!(highest_soft_limit(Some(256), None), Some(10_240));
        assert_eq!(highest_soft_limit(Some(50_000), None), Some(50_000));
        assert_eq!(highest_soft_limit(None, None), None);
    }
}
