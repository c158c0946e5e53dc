//! Writes a corpus for `web_request` from the requests that the tests of the HTTP interfaces send.

use std::fs;

pub(crate) fn write_corpus() -> std::io::Result<()> {
    let root = crate::fuzz_directory();
    let folder = crate::corpus("web_request");
    fs::create_dir_all(&folder)?;
    for tests in ["rest", "schemas"] {
        for file in fs::read_dir(root.join("../crates/ottla/tests").join(tests))? {
            let file = file?;
            let text = fs::read_to_string(file.path())?;
            let requests = text.lines().filter_map(|line| line.strip_prefix("> "));
            let targets = requests.filter_map(|request| request.split(' ').nth(1));
            for (at, target) in targets.enumerate() {
                let (path, query) = target.split_once('?').unwrap_or((target, ""));
                let input = format!("{path}\0{query}\0Basic YWxpY2U6b2Y6YWxpY2U=");
                fs::write(folder.join(format!("seed-{}-{at}", file.file_name().display())), input)?;
            }
        }
    }
    Ok(())
}
