//! Writes a corpus for `sql_statement` from the statements of the language guide, and ones for
//! `sql_expression` and `sql_standard` from the examples of their tests.

use std::fs;

pub(crate) fn write_corpus() -> std::io::Result<()> {
    let root = crate::fuzz_directory();
    let directory = crate::corpus("sql_statement");
    fs::create_dir_all(&directory)?;
    let guide = fs::read_to_string(root.join("../docs/guide/ksqldb/language.md"))?;
    let blocks = guide.split("```sql\n").skip(1).filter_map(|rest| rest.split("```").next());
    for (index, block) in blocks.enumerate() {
        fs::write(directory.join(format!("seed-{index}")), block)?;
    }
    for (target, file) in [
        ("sql_expression", "expr/tests/expressions/functions.txt"),
        ("sql_standard", "binder/tests/examples.txt"),
    ] {
        let directory = crate::corpus(target);
        fs::create_dir_all(&directory)?;
        let examples = fs::read_to_string(root.join("../crates/sql").join(file))?;
        let examples = examples.lines().filter_map(|it| it.split_once(" ==> "));
        for (index, (text, _)) in examples.enumerate() {
            fs::write(directory.join(format!("seed-{index}")), text)?;
        }
    }
    Ok(())
}
