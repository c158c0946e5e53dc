//! Whether a cluster that takes over fences its source. An activation and a mirror link decide alike.

/// What the user has said about the source.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Fencing {
    #[default]
    Unspecified,
    Fence,
    NoFence,
}

/// The source runs, and the user has not said what becomes of it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the source still runs ({sign}), so both clusters would accept writes; add --fence to make the \
     source read-only, or --no-fence to leave it writable"
)]
pub struct SourceAlive {
    pub sign: String,
}

impl Fencing {
    pub fn from_choice(fence: Option<bool>) -> Self {
        match fence {
            None => Self::Unspecified,
            Some(true) => Self::Fence,
            Some(false) => Self::NoFence,
        }
    }

    /// Returns whether to fence. A source without a sign of life is fenced when it comes back.
    ///
    /// # Errors
    /// The source is alive. It may be production, so neither outcome is a safe default.
    pub fn decide(self, sign_of_life: Option<&str>) -> Result<bool, SourceAlive> {
        match (self, sign_of_life) {
            (Self::Unspecified, Some(sign)) => Err(SourceAlive { sign: sign.to_owned() }),
            (Self::Unspecified | Self::Fence, _) => Ok(true),
            (Self::NoFence, _) => Ok(false),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_living_source_needs_a_flag() {
        let sign = Some("its broker at a:9092 responds");
        let text = Fencing::Unspecified.decide(sign).unwrap_err().to_string();
        assert!(["a:9092", "--fence", "--no-fence"].iter().all(|it| text.contains(it)), "{text}");
        assert_eq!(Fencing::Unspecified.decide(None), Ok(true));
        for sign in [sign, None] {
            assert_eq!(Fencing::Fence.decide(sign), Ok(true));
            assert_eq!(Fencing::NoFence.decide(sign), Ok(false));
        }
    }
}
