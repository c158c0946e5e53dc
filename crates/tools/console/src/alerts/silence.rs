//! A silence holds back the notifications of the problems that it matches, until it ends.

use health::Matcher;
use serde::{Deserialize, Serialize};

use super::settings::check_matcher;
use crate::error::Error;

const SECONDS_MAX: u32 = 90 * 86_400;
const COMMENT_BYTES_MAX: usize = 1_024;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Silence {
    #[serde(rename = "match")]
    pub(super) matcher: Matcher,
    pub(super) ends_ms: i64,
    author: String,
    comment: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewSilence {
    #[serde(rename = "match")]
    matcher: Matcher,
    seconds: u32,
    #[serde(default)]
    comment: String,
}

impl NewSilence {
    pub(crate) fn begin(self, author: String, now_ms: i64) -> Result<Silence, Error> {
        let Self { matcher, seconds, comment } = self;
        check_matcher(&matcher)?;
        if !(1..=SECONDS_MAX).contains(&seconds) {
            return Err(Error::bad_request("a silence must last between 1 second and 90 days"));
        }
        if comment.len() > COMMENT_BYTES_MAX {
            let message = format!("the comment is longer than {COMMENT_BYTES_MAX} bytes");
            return Err(Error::bad_request(message));
        }
        Ok(Silence { matcher, ends_ms: now_ms + i64::from(seconds) * 1_000, author, comment })
    }
}
