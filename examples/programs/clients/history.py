"""Prints operations on registers in Jepsen's format."""

from collections.abc import Callable


def operation(f: str, value: int | None, perform: Callable[[int | None], int | None], key: str = "register") -> bool:
    """Returns whether the operation has succeeded. If it has not, `perform` raises an `OSError`."""

    def say(kind: str, value: int | None) -> None:
        shown = "nil" if value is None else value
        print(f'{{:process 0, :type :{kind}, :f :{f}, :key "{key}", :value {shown}}}', flush=True)

    say("invoke", value)
    try:
        result = perform(value)
    except OSError:
        # A write without an answer may still take effect.
        say("fail" if f == "read" else "info", value)
        return False
    say("ok", result)
    return True
