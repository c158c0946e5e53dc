//! Writes a corpus for `tunnel_frames`: the life of a channel.

use std::fs;

pub(crate) fn write_corpus() -> std::io::Result<()> {
    let folder = crate::corpus("tunnel_frames");
    fs::create_dir_all(&folder)?;
    let header = |kind, value| [kind, 0, 0, 0, 1, 0, 0, 0, value];
    let frames = [&header(1, 100)[..], &header(3, 4), b"data", &header(2, 50), &header(4, 0)];
    fs::write(folder.join("seed-channel"), frames.concat())
}
