//! Histories are read in each layout, mistakes are placed, and what is written is read again.

use proptest::prelude::*;
use regatta_text::diagnostic::Lines;
use serde::Serialize;

use super::{Log, Options, Value};
use crate::search_tests::{decided, histories, key_value_operation, queue_operation, register_operation};
use crate::{History, KeyValue, Keyed, Model, Queue, Register, Verdict, check, from_fn};

fn verdict_with(text: &str, options: &Options) -> Result<Option<bool>, String> {
    let verdict = Log::read(text).and_then(|log| log.check(options));
    verdict
        .map(|verdict| decided(&verdict))
        .map_err(|problem| Lines::new(text).diagnostic("f", problem).to_string())
}

fn verdict(text: &str) -> Result<Option<bool>, String> {
    verdict_with(text, &Options::default())
}

/// The verdict on a history in words. `|` separates lines too.
pub(crate) fn report(text: &str, options: &Options) -> String {
    match Log::read(&text.replace('|', "\n")).and_then(|log| log.check(options)) {
        Ok(Verdict::Linearizable) => "holds".to_owned(),
        Ok(Verdict::Violation(violation)) => format!("{violation:#}"),
        Ok(Verdict::Unknown(why)) => why.to_string(),
        Err(problem) => problem.message,
    }
}

#[test]
fn times_that_contradict_the_lines_are_refused_if_the_verdict_depends_on_them() {
    let operation = |process, f, value, time: f64| {
        let entry =
            |kind, time| format!("{{:process {process} :type :{kind} :f :{f} :value {value} :time {time}}}|");
        entry("invoke", time) + &entry("ok", time + 1.0)
    };
    let write = operation(0, "write", "1", 10.0);
    let judged = |first: &str, second: &str| report(&format!("{first}{second}"), &Options::default());

    let refusal = "this time is earlier than that of line 2, and the verdict depends on the order";
    assert_eq!(judged(&operation(1, "read", "nil", 50.0), &write), refusal, "the lines hide a stale read");
    assert_eq!(judged(&operation(1, "read", "1", 50.5), &write), refusal, "the lines invent a violation");
    assert_eq!(judged(&write, &operation(1, "read", "1", 10.5)), "holds", "both orders agree");
}

#[test]
fn times_are_compared_in_each_form_and_with_all_digits() {
    for time in ["1800000000000000001", r#""1800000000000000001""#, r#""2027-01-01T00:00:01Z""#] {
        let entries = [
            (1, "invoke", "read", 3),
            (1, "ok", "read", 4),
            (0, "invoke", "write", 1),
            (0, "ok", "write", 2),
        ];
        let lines = entries.map(|(process, kind, f, digit)| {
            let value = if f == "read" { "nil" } else { "1" };
            let time = time.replace("01Z", &format!("0{digit}Z")).replace("001", &format!("00{digit}"));
            format!("{{:process {process} :type :{kind} :f :{f} :value {value} :time {time}}}")
        });
        assert!(report(&lines.join("|"), &Options::default()).starts_with("this time is earlier"), "{time}");
    }
}

#[test]
fn an_operation_ends_with_the_key_that_it_began_with() {
    let text = "{:process 0 :type :invoke :f :read :key 1}|{:process 0 :type :ok :f :read :key 2}";
    assert_eq!(report(text, &Options::default()), "process 0 ends with the key 2, but invoked 1 in line 1");
}

#[test]
fn an_operation_with_a_key_twice_is_refused() {
    for (line, key) in [
        (r#"{"process": 0, "type": "invoke", "f": "write", "value": 1, "value": 9}"#, "value"),
        ("{:process 0 :type :invoke :f :write :value 1 :type :ok}", ":type"),
    ] {
        assert_eq!(report(line, &Options::default()), format!("this operation has `{key}` twice"));
    }
}

#[test]
fn reads_and_writes_of_steps_are_no_register_unless_the_model_is_named() {
    let text =
        "0 :invoke :write [[:w 1 1]]|0 :ok :write [[:w 1 1]]|0 :invoke :read nil|0 :ok :read [[:w 1 1]]";
    assert_eq!(report(text, &Options::default()), "no built-in model has this workload");
    assert_eq!(
        report(text, &Options { model: Some(super::ModelName::Register), ..Options::default() }),
        "holds"
    );
}

#[test]
fn a_lock_is_held_by_one_client_at_a_time() {
    let done = |process, f| format!("{process} :invoke :{f} nil|{process} :ok :{f} nil|");
    let judged = |between: &str| {
        report(&format!("{}{between}{}", done(0, "acquire"), done(1, "acquire")), &Options::default())
    };

    assert!(report(&done(0, "acquire"), &Options::default()).contains("no lock was acquired twice"));
    assert_eq!(judged(&done(0, "release")), "holds");
    assert_eq!(judged("0 :invoke :release nil|0 :info :release nil|"), "holds");
    assert_eq!(
        judged(&format!("2 :invoke :acquire nil|2 :fail :acquire nil|{}", done(0, "release"))),
        "holds"
    );
    for between in ["", "0 :invoke :release nil|0 :fail :release nil|"] {
        let text = judged(between);
        assert!(
            text.contains("process 1") && text.contains("acquire → ok") && text.contains("held"),
            "{text}"
        );
    }
}

#[test]
fn json_is_read_and_its_values_are_shown_as_they_were_written() {
    let value = r#"{"a b": [1.50, null, true], "n": 18446744073709551617}"#;
    let lines = |read: &str| {
        let line = |(kind, f, value)| format!(r#"{{"process":0,"type":"{kind}","f":"{f}","value":{value}}}"#);
        [("invoke", "write", value), ("ok", "write", value), ("invoke", "read", "null"), ("ok", "read", read)]
            .map(line)
    };
    assert_eq!(verdict(&lines(value).join("\r\n")), Ok(Some(true)));
    assert_eq!(verdict(&format!(" [ {} ]\n", lines(value).join(","))), Ok(Some(true)));

    // As floats, the two long numbers would be equal.
    let other = value.replace("617", "618");
    for (read, shown) in [(&*other, &*other), ("null", "null"), (r#""\ud83d\ude00\/""#, "\"😀/\"")] {
        let text = report(&lines(read).join("\n"), &Options::default());
        assert!(text.contains(&format!("read → {shown}  (line 3 to line 4)")), "{text}");
        assert!(text.contains(&format!("tried: {value}\n")), "{text}");
    }
}

#[test]
fn every_layout_is_read() {
    let maps = "{:process 0, :type :invoke, :f :write, :value 3} ; a comment
        {:process :nemesis, :type :info, :f :start, :value [:isolated {\"n1\" #{\"n2\"}}]}
        #jepsen.history.Op{:process 0, :type :ok, :f :write, :value 3N, :time 12, :at #inst \"2020\"}
        {:process 1, :type :invoke, :f :read}
        {:process 1, :type :ok, :f :read, :value READ}";
    let lines = "0\t:invoke\t:write\t3\n0 :ok :write 3\n1 :invoke :read nil\n1 :ok :read READ\n";
    let logged =
        lines.lines().map(|line| format!("INFO [worker] jepsen.util - {line}\nINFO core - 5 nodes {{\n"));

    for text in
        [maps.to_owned(), format!("[{maps}]"), format!("({maps})"), lines.to_owned(), logged.collect()]
    {
        assert_eq!(verdict(&text.replace("READ", "3")), Ok(Some(true)), "{text}");
        assert_eq!(verdict(&text.replace("READ", "4")), Ok(Some(false)), "{text}");
    }
}

#[test]
fn a_failed_compare_and_set_has_only_not_happened_unless_it_is_read_strictly() {
    let history = |end: &str| format!("0 :invoke :write 1\n0 :ok :write 1\n0 :invoke :cas [1 2]\n0 {end}");
    assert_eq!(verdict(&history(":fail :cas [1 2]")), Ok(Some(true)));

    let strictly = |end| verdict_with(&history(end), &Options { strict_cas: true, ..Options::default() });
    assert_eq!(strictly(":fail :cas [1 2]"), Ok(Some(false)));
    assert_eq!(strictly(":fail :cas [1 2] connection refused"), Ok(Some(true)));
    assert_eq!(strictly(":fail :cas :timed-out"), Ok(Some(true)));
}

#[test]
fn a_compare_and_set_can_say_that_it_has_seen_another_value() {
    let text = "{:process 0 :type :invoke :f :cas :value [nil 2]}
        {:process 0 :type :fail :f :cas :value [nil 2] :mismatch true}";
    assert_eq!(verdict(text), Ok(Some(false)));
    assert_eq!(verdict(&Log::read(text).unwrap().to_string()), Ok(Some(false)));
}

#[test]
fn registers_can_be_independent_and_have_a_first_value() {
    let text = "0 :invoke :write [1 5]\n0 :ok :write [1 5]\n0 :invoke :read [2 nil]\n0 :ok :read [2 0]";
    let independent = Options { independent: true, ..Options::default() };
    assert_eq!(verdict_with(text, &independent), Ok(Some(false)));
    assert_eq!(verdict_with(text, &Options { initial: Value::Integer(0), ..independent }), Ok(Some(true)));
    assert!(verdict(text).unwrap_err().contains("--independent"));
}

#[test]
fn a_mistake_is_named_with_its_place() {
    let deep = "[".repeat(10_000);
    for (text, message) in [
        ("", "f:1:1: this is not a history"),
        ("about = 'x'", "f:1:1: this is not a history"),
        ("{:process 0, :type :invoke, :f :read}\n{:process 0, :type", "f:2:1: this is not closed by `}`"),
        ("{:process 0, :f :read}", "f:1:1: this operation has no `:type`"),
        ("{:process 0, :type :okay, :f :read}", "f:1:1: unknown type `:okay`"),
        ("{:process 0, :type}", "f:1:1: this map has a key without a value"),
        ("[1]", "f:1:2: expected an operation"),
        ("{:f \"a}", "f:1:5: this string is not closed"),
        ("{:f \"\\é\"}", "f:1:6: this escape is unknown"),
        ("{:f ]", "f:1:5: expected a value, found `]`"),
        (&deep, "f:1:103: values are nested more than 100 deep"),
        ("0 :invoke :read\n", "f:1:16: expected a value"),
        ("0 :ok :read 1", "f:1:1: process 0 ends an operation that it has not invoked"),
        (
            "0 :invoke :read nil\n0 :invoke :read nil",
            "f:2:1: process 0 has not ended its operation of line 1",
        ),
        (
            "0 :invoke :read nil\n0 :ok :write 1",
            "f:2:1: process 0 ends `:write`, but invoked `:read` in line 1",
        ),
        ("0 :invoke :pop 1", "f:1:1: no built-in model has the operation `:pop`"),
        ("0 :invoke :txn [[:r 1 nil] [:w 1 2]]", "f:1:1: step 2 neither appends"),
        ("0 :invoke :txn 1", "f:1:1: the value of a transaction is a list"),
        ("0 :invoke :add 0.5\n1 :invoke :read nil\n1 :ok :read 1", "f:1:1: an amount must be an integer"),
        ("0 :invoke :add 1\n1 :invoke :read nil\n1 :ok :read :a", "f:3:1: a read of a set returns a list"),
        ("0 :invoke :transfer 1\n1 :invoke :read nil\n1 :ok :read [1]", "f:3:1: a read of a bank"),
        ("0 :invoke :transfer 1\n1 :invoke :read nil\n1 :ok :read {1 2 1 2}", "f:3:1: this read has an"),
        (r#"{"process": 0, "f": "read"}"#, "f:1:1: this operation has no `type`"),
        (r#"{"process": "a", "type": "ok", "f": "read"}"#, "f:1:1: the process `:a` is no number"),
        ("\n{\"f\": None}", "f:2:7: this is not JSON: expected value"),
        ("\n{\"f\": [1", "f:2:1: this is not closed"),
        (r#"{"f": "\ud800"}"#, "f:1:7: this string has half"),
        (&format!("{{\"f\":{deep}{}}}", "]".repeat(10_000)), "f:1:106: values are nested more"),
        ("0 :invoke :read nil\n1 :invoke :get nil", "f:2:1: the model has no operation `:get`"),
        ("0 :invoke :cas 1", "f:1:1: the value of a `:cas` is `[from to]`"),
        ("0 :invoke :write nil", "f:1:1: `nil` stands for no value"),
        ("0 :invoke :get nil", "f:1:1: this operation has no `:key`"),
    ] {
        let found = verdict(text).unwrap_err();
        assert!(found.starts_with(message), "{found}");
    }
}

#[test]
fn the_history_of_any_model_is_written_and_a_client_without_an_answer_becomes_another_process() {
    #[derive(Debug, PartialEq, Eq, Hash, Serialize)]
    enum Order {
        Buy { tickets: u8 },
    }

    let mut history = History::new();
    let first = history.invoke("ann", Order::Buy { tickets: 1 });
    history.give_up(first, "no \"reply\"");
    let second = history.invoke("ann", Order::Buy { tickets: 2 });
    history.answer(second, 3);

    let log = Log::of(&from_fn((), |(), _: &Order| 3), &history).unwrap();
    let expected = r#"{:index 0, :process 0, :type :invoke, :f :buy, :value {:tickets 1}}
{:index 1, :process 0, :type :info, :f :buy, :value {:tickets 1}, :error "no \"reply\""}
{:index 2, :process 1, :type :invoke, :f :buy, :value {:tickets 2}}
{:index 3, :process 1, :type :ok, :f :buy, :value 3}
"#;
    assert_eq!(log.to_string(), expected);
}

fn survives<M>(model: &M, history: &History<M::Input, M::Output>) -> Result<(), TestCaseError>
where
    M: Model<Input: Serialize, Output: Serialize>,
{
    let text = Log::of(model, history).unwrap().to_string();
    prop_assert_eq!(verdict(&text), Ok(decided(&check(model, history))), "{}", text);
    prop_assert_eq!(Log::read(&text).unwrap().to_string(), text);
    Ok(())
}

proptest! {
    #[test]
    fn a_history_that_is_written_and_read_keeps_its_verdict(
        register in histories(register_operation()),
        keyed in histories((0..2_u8, register_operation()).prop_map(|(key, (input, output))| ((key.to_string(), input), output))),
        key_value in histories(key_value_operation()),
        queue in histories(queue_operation()),
    ) {
        survives(&Register::default(), &register)?;
        survives(&Keyed(Register::default()), &keyed)?;
        survives(&KeyValue, &key_value)?;
        survives(&Queue::default(), &queue)?;
    }

    #[test]
    fn json_that_is_read_can_be_written_and_read_again(value in r#"(\[|\]|\{"a":|\}|,|"é"|"|\\|-1|0|e5|null| |\n){0,6}"#) {
        let text = format!(r#"{{"process":0,"type":"invoke","f":"txn","value":{value}}}"#);
        match Log::read(&text) {
            Ok(log) => prop_assert_eq!(Log::read(&log.to_string()).unwrap().to_string(), log.to_string()),
            Err(_) => prop_assert!(serde_json::from_str::<serde_json::Value>(&text).is_err() && verdict(&text).is_err()),
        }
    }

    #[test]
    fn any_string_is_written_and_read(text in any::<String>()) {
        let value = Value::Text(format!("\0\n{text}").into());
        prop_assert_eq!(value.to_string().parse(), Ok(value));
    }

    #[test]
    fn no_text_makes_the_reader_panic(text in r#"(\{|\}|\[|\]|\(|\)|#|"|\\|;|\n| - | |é|0 |:invoke |:ok |:cas |:f |nil){0,20}"#) {
        let error = verdict(&text).err();
        prop_assert!(error.is_none_or(|error| error.starts_with("f:")));
    }
}

#[test]
fn the_logs_of_later_releases_of_jepsen_are_read() {
    for prefix in [
        "2020-01-01 12:00:00,000{GMT}\tINFO\t[jepsen worker 0] jepsen.util: ",
        "INFO [2017-03-30 22:14:25,183] jepsen worker 4 - jepsen.util ",
    ] {
        let lines = ["4\t:invoke\t:read\tnil", ":nemesis\t:info\t:start\t\"a: 1 :b\"", "4\t:ok\t:read\tREAD"];
        let text = lines.map(|line| [prefix, line, "\n"].concat()).concat();
        assert_eq!(verdict(&text.replace("READ", "nil")), Ok(Some(true)), "{text}");
        assert_eq!(verdict(&text.replace("READ", "1")), Ok(Some(false)), "{text}");
    }
}

#[test]
fn a_process_that_is_neither_a_number_nor_the_nemesis_is_refused() {
    for text in [
        "{:process 0 :type :invoke :f :read}\n{:process WHO :type :invoke :f :read :value nil}",
        "0 :invoke :read nil\nWHO :invoke :read nil",
    ] {
        for process in ["\"a\"", ":a", "1.5"] {
            let found = verdict(&text.replace("WHO", process)).unwrap_err();
            assert!(found.starts_with(&format!("f:2:1: the process `{process}` is no number")), "{found}");
        }
        assert_eq!(verdict(&text.replace("WHO", ":nemesis")), Ok(None));
    }
}

#[test]
fn an_exception_is_an_error() {
    let text = "{:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read}
        {:process 0 :type :invoke :f :cas :value [nil 2]}
        {:process 0 :type :fail :f :cas :value [nil 2] :exception {:cause \"refused\"}}";
    assert_eq!(verdict_with(text, &Options { strict_cas: true, ..Options::default() }), Ok(Some(true)));
}

#[test]
fn what_is_discarded_does_not_count() {
    let read = "{:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read #_:value #_ 1}";
    let wrong = "{:process 1 :type :invoke :f :read} {:process 1 :type :ok :f :read :value 1}";
    for text in [format!("{read} #_ #_{wrong}"), format!("#_[{wrong}] [{read} #_#_ {wrong}] #_1")] {
        assert_eq!(verdict(&text), Ok(Some(true)), "{text}");
    }
    assert_eq!("#_0 1 #_2".parse(), Ok(Value::Integer(1)));
    assert!("[#_]".parse::<Value>().unwrap_err().contains("expected a value"));
    for deep in ["#_", "#_["] {
        assert!(verdict(&deep.repeat(10_000)).unwrap_err().contains("nested more than"));
    }
}

#[test]
fn a_number_and_a_string_are_different_keys() {
    let text = r#"{:process 0 :type :invoke :f :write :key 1 :value 5} {:process 0 :type :ok :f :write}
        {:process 0 :type :invoke :f :read :key "1"} {:process 0 :type :ok :f :read}"#;
    assert_eq!(verdict(text), Ok(Some(true)));
    assert_eq!(verdict(&text.replace(":write", ":put").replace(":read", ":get")), Ok(Some(true)));
    assert_eq!(verdict(&text.replace("\"1\"", "1")), Ok(Some(false)));
}

#[test]
fn only_a_register_has_a_first_value() {
    let options = Options { initial: Value::Integer(0), ..Options::default() };
    for text in ["0 :invoke :dequeue nil", "{:process 0 :type :invoke :f :get :key 1}"] {
        assert!(verdict_with(text, &options).unwrap_err().contains("has no first value"));
    }
}

#[test]
fn a_line_is_read_only_if_it_can_be_written_and_read_again() {
    let deep = format!("{}{}", "[".repeat(101), "]".repeat(101));
    for odd in ["\\", &deep] {
        assert!(Log::read(&format!("0 :invoke :write {odd}")).is_err(), "{odd}");

        let as_error = Log::read(&format!("0 :info :write 1 {odd}")).expect("an error is any text");
        assert!(Log::read(&as_error.to_string()).is_ok(), "{as_error}");
    }
}

#[test]
fn a_line_with_an_operation_is_never_skipped() {
    // Without its second line, this history is linearizable.
    let history = |line: &str| format!("0 :invoke :read nil\n{line}\n1 :invoke :read nil\n1 :ok :read nil");
    for line in [
        r#""0" :ok :read 1"#,
        "p0 :fail :read nil",
        "INFO jepsen.util - 0.0 :ok :read 1",
        r#""client 0" :ok :read 1"#,
        "12:00:01 0 :ok :read 1",
        "0, :ok, :read, 1",
        "0 ok :read 1",
        ":ok :read 1",
    ] {
        let found = verdict(&history(line));
        assert!(found.as_ref().is_err_and(|error| error.starts_with("f:2:")), "{line}: {found:?}");
    }

    for value in ["1.5", ":a", "\"a\""] {
        assert_eq!(verdict(&history(&format!("0 :ok :read {value}"))), Ok(Some(false)), "{value}");
    }

    for other in [
        ":nemesis :ok :read 1",
        "INFO jepsen.util - :nemesis :info :kill [:n1 :ok :read]",
        " :op {:process 0, :type :ok, :f :read, :value 1}",
        "INFO jepsen.core - types #{:invoke :ok :fail}",
        "; 0 :ok :read 1",
    ] {
        assert_eq!(verdict(&history(other)), Ok(Some(true)), "{other}");
    }
}
