//! Writes a corpus for `topic_text`: names, origins, changes of topics, and commit metadata.

use std::fs;

use system_topics::commit_metadata::{self, CHANGELOGS, PRODUCER};
use system_topics::origin::TopicOrigin;
use wire::topic_change::Request;

const ORIGIN: &str = "event=restore topic=B continues=A gaps=0:5-700,0:700-900,2:0-800";

pub(crate) fn write_corpus() -> std::io::Result<()> {
    let id = wire::Uuid([7; 16]);
    let requests =
        ["copy=6", "seal=9", "unseal=9", "rename=9", &format!("replace=9,{id},6,80,none")]
            .map(|action| format!("topic={id} {action}"));
    assert!(requests.iter().all(|request| Request::parse(request).is_some()));
    assert!(TopicOrigin::parse(ORIGIN).is_some());
    let status = format!(
        "copy={id},1 seal=9,2 renamed=3 replaced={id},4,6,80,none drained=0,5,1,7 \
         batches=00000000000000ff hidden=1,0,4"
    );
    let commit = commit_metadata::with_entry(&commit_metadata::starting_at(5), PRODUCER, 1_000);
    let commit = commit_metadata::with_entry(&commit, CHANGELOGS, 77);

    let mut texts = vec![ORIGIN.to_owned(), status, commit];
    texts.extend(requests);
    texts.extend(system_topics::all().map(|topic| topic.name.replace('*', "x")));
    texts.push(format!("{}{}", system_topics::SQL_PREFIX, "a".repeat(300)));
    texts.push(system_topics::for_tenant("_connect-offsets", "acme"));

    let folder = crate::corpus("topic_text");
    fs::create_dir_all(&folder)?;
    for (index, text) in texts.into_iter().enumerate() {
        fs::write(folder.join(format!("seed-{index}")), text)?;
    }
    Ok(())
}
