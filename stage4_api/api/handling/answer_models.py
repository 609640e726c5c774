"""Creates the model of a response from the TypedDict that its operation returns, so that both have one declaration."""

from collections.abc import Callable, Collection, Mapping
from typing import Annotated, Any, NotRequired, get_args, get_origin, get_type_hints

from pydantic import BaseModel, Field, create_model
from pydantic.alias_generators import to_snake

from dts_client.json_types import ApiField


def fields_from[Model: BaseModel](
    document: type, *, without: Collection[str] = ()
) -> Callable[[type[Model]], type[Model]]:
    """Return a class decorator that gives a model the fields of the TypedDict `document`, except those in `without`.

    For example, if the TypedDict has the key `taskId: str`, a decorated model with an empty body gets that field.

    The model supplies the name and description of the schema. It declares only the fields that have a narrower type in
    the API, like a pattern or another model, and it can't have methods. A field is optional if it is marked as
    NotRequired, or if its ApiField has a default; `total=False` has no effect.
    """

    def add_fields(model: type[Model]) -> type[Model]:
        declared_name_by_key = {field.alias or name: name for name, field in model.model_fields.items()}
        fields: dict[str, Any] = {}
        for key, hint in get_type_hints(document, include_extras=True).items():
            if key in declared_name_by_key:
                # The model declares this field itself, and the next loop copies it. This keeps the TypedDict's order.
                fields[declared_name_by_key[key]] = None
            elif key not in without:
                name = to_snake(key) if model.model_config.get("alias_generator") else key
                fields[name] = _field_of(hint)
        for name, field in model.model_fields.items():
            fields[name] = (field.annotation, field)
        # Create the model again, with the same name and settings, but with all fields.
        complete: type[Model] = create_model(
            model.__name__,
            __base__=model.__bases__,
            __config__=model.model_config,
            __doc__=model.__doc__,
            __module__=model.__module__,
            **fields,
        )
        return complete

    return add_fields


def _field_of(hint: Any) -> tuple[Any, Any]:
    """Convert the annotation of a TypedDict's key to the type and the Field of a pydantic model.

    NotRequired[X] becomes an optional field. Annotated[X, ApiField(...)] supplies the options of the Field.
    """
    options: dict[str, Any] = {}
    is_optional = get_origin(hint) is NotRequired
    if is_optional:
        (hint,) = get_args(hint)
    if get_origin(hint) is Annotated and isinstance(get_args(hint)[-1], ApiField):
        hint, api_field = get_args(hint)
        options = dict(api_field.options)
    if get_origin(hint) is Mapping:
        # Mapping[K, V] becomes dict[K, V].
        hint = dict.__class_getitem__(get_args(hint))
    if is_optional and "default_factory" not in options:
        options.setdefault("default", None)
    if "default" in options and options["default"] is None:
        hint = hint | None
    return hint, Field(**options)
