//! Writes a corpus for `sql_statement` from the statements of the language guide, and one for
//! `sql_expression` from the examples of the functions' tests.

use std::fs;

pub(crate) fn write_corpus() -> std::io::Result<()> {
    let root = crate::fuzz_directory();
    let directory = root.join("corpus/sql_statement");
    fs::create_dir_all(&directory)?;
    let guide = fs::read_to_string(root.join("../docs/guide/sql-language.md"))?;
    let blocks = guide.split("```sql\n").skip(1).filter_map(|rest| rest.split("```").next());
    for (index, block) in blocks.enumerate() {
        fs::write(directory.join(format!("seed-{index}")), block)?;
    }
    let directory = root.join("corpus/sql_expression");
    fs::create_dir_all(&directory)?;
    let examples = fs::read_to_string(root.join("../crates/sql/expr/src/tests/functions.txt"))?;
    for (index, (text, _)) in examples.lines().filter_map(|it| it.split_once(" ==> ")).enumerate() {
        fs::write(directory.join(format!("seed-{index}")), text)?;
    }
    Ok(())
}
