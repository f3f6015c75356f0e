"""Runs a parsed template. A template can access only maps and lists, never the attributes of a Python object."""

from collections import ChainMap
from collections.abc import Callable, Mapping
from typing import Any

from agent.client.template.functions import FUNCTIONS
from agent.client.template.maps import scratch
from agent.client.template.parser import Action, MissingError, Operand, Parser, Pipeline, TemplateError
from agent.client.template.values import SIZE_MAX, Items, Text, entry, is_true, numeric, shown
from agent.shared.patterns import PatternError

STEPS_MAX = 500_000

Scope = ChainMap[str, Any]
"""Variables by name; "" is the dot."""


def render(template: Parser, functions: Mapping[str, Callable[..., Any]], *, strict: bool = False) -> str:
    """Return the text; *functions* add to the usual ones. With *strict* a missing key is an error. Raises TemplateError."""
    run = _Run(template, functions, strict=strict)
    for name, line in template.functions.items():
        if name not in run.functions and name not in {"and", "or"}:
            raise TemplateError(f'line {line}: function "{name}" not defined; docs/agent/jobs.md lists the functions')
    try:
        run.block(template.body, ChainMap({"": None, "$": None}))
    except RecursionError:
        raise run.error("templates call each other without end") from None
    except TemplateError:
        if run.missing is None:  # Otherwise the error may come from an action that was skipped.
            raise
    if run.missing is not None:
        raise run.missing
    return "".join(run.out)


class _Run:
    def __init__(self, template: Parser, functions: Mapping[str, Callable[..., Any]], *, strict: bool) -> None:
        self.out: list[str] = []
        self.missing: MissingError | None = None
        self._defines = template.defines
        store = scratch()
        self.functions = {**FUNCTIONS, "scratch": lambda: store, **functions}
        self._strict = strict
        self._line = 1
        self._size = self._steps = 0

    def error(self, text: str) -> TemplateError:
        return TemplateError(f"line {self._line}: {text}")

    def block(self, body: list[Action | str], scope: Scope) -> str:
        """Run *body*; return "break" or "continue" if one of them ended it."""
        for item in body:
            self._steps += 1
            if self._steps > STEPS_MAX or self._size > SIZE_MAX:
                raise self.error(f"the template takes more than {STEPS_MAX} steps or {SIZE_MAX} characters")
            if isinstance(item, str):
                self._write(item)
            elif jump := self._action(item, scope.new_child() if item.keyword else scope):
                return jump
        return ""

    def _write(self, text: str) -> None:
        self._size += len(text)
        self.out.append(text)

    def _action(self, action: Action, scope: Scope) -> str:
        self._line = action.line
        try:
            value = self._pipeline(action.pipeline, scope)
        except MissingError as error:
            # Continue, so that one rendering discovers the queries of many actions.
            self.missing = self.missing or error
            return ""
        match action.keyword:
            case "" if not action.pipeline.variables:
                self._write(shown(value))
            case "break" | "continue":
                return action.keyword
            case "template" | "block":
                self._include(action.name, value)
            case "if" | "with" | "range" if not is_true(value):
                return self.block(action.otherwise, scope)
            case "if" | "with":
                return self.block(action.body, scope.new_child({"": value}) if action.keyword == "with" else scope)
            case "range":
                self._range(action, value, scope)
            case _:
                pass
        return ""

    def _include(self, name: str, value: Any) -> None:
        if name not in self._defines:
            raise self.error(f'template "{name}" not defined')
        self.block(self._defines[name], ChainMap({"": value, "$": value}))

    def _range(self, action: Action, value: Any, scope: Scope) -> None:
        value = int(value) if isinstance(value, float) and value.is_integer() else numeric(value)
        if not isinstance(value, dict | list | int):
            raise self.error("range needs a list, a map or a number")
        pairs = (
            sorted(value.items())
            if isinstance(value, dict)
            else enumerate(range(value) if isinstance(value, int) else value)
        )
        for key, item in pairs:
            named = dict(zip(reversed(action.pipeline.variables), (item, key), strict=False))
            if self.block(action.body, scope.new_child(named | {"": item})) == "break":
                return

    def _pipeline(self, pipeline: Pipeline, scope: Scope) -> Any:
        piped: list[Operand] = []
        for first, *arguments in pipeline.commands:
            piped = [Operand("constant", self._value(first, [*arguments, *piped], scope))]
        for name in pipeline.variables:
            holder = scope if pipeline.declares else next((each for each in scope.maps if name in each), None)
            if holder is None:
                raise self.error(f'undefined variable "{name}"')
            holder[name] = piped[0].value
        return piped[0].value

    def _value(self, operand: Operand, arguments: list[Operand], scope: Scope) -> Any:
        if operand.kind == "function":
            # As in `scratch.Get "a"`, arguments after a field belong to that field.
            value = self._call(operand.value, [] if operand.fields else arguments, scope)
        elif operand.kind == "variable":
            if operand.value not in scope:
                raise self.error(f'undefined variable "{operand.value}"')
            value = scope[operand.value]
        else:
            value = self._pipeline(operand.value, scope) if operand.kind == "pipeline" else operand.value
        for name in operand.fields:
            value = self._field(value, name)
        if callable(value):
            return self._call(".".join(operand.fields), arguments, scope, value)
        if arguments and (operand.fields or operand.kind != "function"):
            raise self.error("can't give argument to non-function")
        return value

    def _field(self, value: Any, name: str) -> Any:
        if isinstance(value, Text | Items) and name in value.fields:
            return value.fields[name]
        if isinstance(value, dict) and name in value:
            return value[name]
        if self._strict or not (value is None or isinstance(value, dict)):
            raise self.error(f'there is no field or key "{name}"')
        return None if value is None else entry(value, name)

    def _call(self, name: str, arguments: list[Operand], scope: Scope, method: Callable[..., Any] | None = None) -> Any:
        values = []
        for argument in arguments:
            values.append(self._value(argument, [], scope))
            if name in {"and", "or"} and (is_true(values[-1]) == (name == "or") or len(values) == len(arguments)):
                return values[-1]
        try:
            result = (method or self.functions[name])(*values)
        except (TemplateError, OSError) as error:
            raise self.error(f"error calling {name}: {error}") from None
        except PatternError as error:
            raise self.error(f"error calling {name}: the pattern {error.reason}") from None
        except TypeError, ValueError, LookupError, AttributeError, ArithmeticError:
            # Python's message may quote a secret, and this one becomes a task event.
            kinds = ", ".join("text" if isinstance(each, str) else type(each).__name__ for each in values)
            raise self.error(f"error calling {name}: it cannot use these arguments ({kinds})") from None
        if isinstance(result, str) and len(result) > SIZE_MAX:
            raise self.error(f"{name} gives more than {SIZE_MAX} characters")
        return result
