//! Tables as text.

use crate::name_text;

/// Makes a line of each row, with columns as wide as their widest cell. The first `text_columns` are aligned to the left,
/// the others, which are numbers, to the right. A cell is shown as a [name](name_text), so it stays in its row.
pub fn align<'a>(rows: impl IntoIterator<Item = &'a [String]>, text_columns: usize) -> Vec<String> {
    align_by(rows, |column| column >= text_columns)
}

/// Like [`align`], with the columns for which `is_right` holds aligned to the right.
pub fn align_by<'a>(
    rows: impl IntoIterator<Item = &'a [String]>,
    is_right: impl Fn(usize) -> bool,
) -> Vec<String> {
    let rows: Vec<Vec<String>> = rows.into_iter().map(|row| row.iter().map(name_text).collect()).collect();
    let mut widths: Vec<usize> = Vec::new();
    for row in &rows {
        widths.resize(widths.len().max(row.len()), 0);
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = cell.chars().count().max(*width);
        }
    }

    let is_right: Vec<bool> = (0..widths.len()).map(is_right).collect();
    let line = |row: &[String]| {
        let cells = row.iter().enumerate().map(|(column, cell)| {
            // `format!` panics at a width above 65,535.
            let padding = " ".repeat(widths[column] - cell.chars().count());
            if is_right[column] { padding + cell } else { cell.clone() + &padding }
        });
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    };
    rows.iter().map(|row| line(row)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_is_as_wide_as_its_widest_cell() {
        let rows = [["", "p50", "p99"], ["latency", "273.7", "7229.4"], ["µs", "1.0", ""]]
            .map(|row| row.map(str::to_owned));
        let lines = align(rows.iter().map(|row| &row[..]), 1);
        assert_eq!(lines, ["           p50     p99", "latency  273.7  7229.4", "µs         1.0"]);
    }

    #[test]
    fn a_line_break_in_a_cell_starts_no_row() {
        let rows = [["a\nb", "1"], ["c", "2"]].map(|row| row.map(str::to_owned));
        assert_eq!(align(rows.iter().map(|row| &row[..]), 1), ["a\\nb  1", "c     2"]);
    }

    #[test]
    fn a_cell_can_have_any_length() {
        let rows = [["x".repeat(70_000), "1".to_owned()], ["y".to_owned(), "2".to_owned()]];
        let lines = align(rows.iter().map(|row| &row[..]), 1);
        assert_eq!([lines[0].len(), lines[1].len()], [70_003, 70_003]);
    }
}
