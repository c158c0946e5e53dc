//! Writes a corpus for `security_login`: a valid input of each kind.

const INPUTS: &[(&str, &[u8])] = &[
    ("keys", b"\x00{\"keys\":[{\"kty\":\"OKP\",\"crv\":\"Ed25519\",\"kid\":\"1\",\"x\":\"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo\"}]}\0eyJhbGciOiJFZERTQSIsImtpZCI6IjEifQ.eyJzdWIiOiJhZGEiLCJpYXQiOjEsImV4cCI6OTk5OTk5OX0.AAAA"),
    ("line", b"\x01a.B required username=\"ada\" password='it is' /* note */ tokenauth=true;"),
    ("plain", b"\x02\0ada\0secret"),
    ("scram256", b"\x03n,,n=ada,r=abc\0c=biws,r=abcnonce,p=AAAA"),
    ("scram512", b"\x04n,a=ada,n=ada,r=abc,tokenauth=true\0c=biws,r=abcnonce,p=AAAA"),
    ("bearer", b"\x05n,,\x01auth=Bearer eyJhbGciOiJub25lIn0.eyJzdWIiOiJhZGEiLCJpYXQiOjEsImV4cCI6OTk5OTk5OX0.\x01a=b\x01\x01\0\x01"),
];

pub(crate) fn write_corpus() -> std::io::Result<()> {
    let folder = crate::corpus("security_login");
    std::fs::create_dir_all(&folder)?;
    INPUTS.iter().try_for_each(|(name, input)| std::fs::write(folder.join(name), input))
}
