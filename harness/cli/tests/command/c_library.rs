//! The control for the test that `regatta-ctl` exports no function: the same check finds the functions of the harness.

#[path = "../../../../runtime/ctl/tests/ctl/symbols.rs"]
mod symbols;

#[test]
fn a_program_with_the_harness_exports_functions_of_the_c_library() {
    let exported = symbols::exported_functions(env!("CARGO_BIN_EXE_regatta"));
    for function in ["read", "write", "clock_gettime"] {
        assert!(exported.iter().any(|name| name == function), "no `{function}` in {exported:?}");
    }
}
