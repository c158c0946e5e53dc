//! `--fence` and `--no-fence`, of every command with which a cluster takes over from its source.

use backup::Fencing;
use clap::Args;

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct FenceFlags {
    /// Makes the source read-only, even if it still runs. An unreachable source is fenced when it
    /// comes back, and that is the default, except after `ottla backup restore`.
    #[arg(long, conflicts_with = "no_fence")]
    fence: bool,
    /// Leaves the source as it is, so both clusters may accept writes.
    #[arg(long)]
    no_fence: bool,
}

impl FenceFlags {
    pub(crate) fn fencing(self) -> Fencing {
        Fencing::from_choice((self.fence || self.no_fence).then_some(self.fence))
    }
}
