"""Generated requests for DynamoDB's items. Each function returns arguments, and the traits of the aimed cell."""

from dataclasses import replace

from .calls import MINE, REGIONS, Call, Ref, Trait
from .cells import cell_of
from .partiql import Statement

NEW = {"S": "new"}
READ = Trait.READS | Trait.NAMES_KEY
WRITE = Trait.NAMES_KEY | Trait.NAMES_ATTRIBUTE


def _expression(rng, cell, member, text):
    """`#a` in the text is the cell's attribute, which is sent plainly or by that placeholder."""
    plain = {member: text.replace("#a", cell.attribute)}
    return rng.choice([plain, {member: text, "ExpressionAttributeNames": {"#a": cell.attribute}}])


def _projection(rng, cell, *more):
    forms = [{}, _expression(rng, cell, "ProjectionExpression", "pk, #a"), *more]
    chosen = rng.choice(forms)
    return chosen, Trait.NAMES_ATTRIBUTE if chosen else Trait.NONE


def _condition(rng, cell):
    text = rng.choice(["attribute_exists(#a)", "attribute_not_exists(#a)"])
    return _expression(rng, cell, "ConditionExpression", text) | {"ReturnValuesOnConditionCheckFailure": "ALL_OLD"}


def _get(rng, cell, *more):
    shown, traits = _projection(rng, cell, *more)
    return {"TableName": cell.table, "Key": cell.key(), **shown}, READ | traits


def _put(_, cell):
    return {"TableName": cell.table, "Item": cell.key(writes=True) | {cell.attribute: NEW}}


def _update(rng, cell, *more):
    text = rng.choice(["SET #a = sk", "REMOVE #a", "SET copied = if_not_exists(#a, sk)"])
    change = rng.choice([_expression(rng, cell, "UpdateExpression", text), *more])
    return {"TableName": cell.table, "Key": cell.key(writes=True), **change}


def _checked(rng, cell, *more):
    return {"TableName": cell.table, "Key": cell.key(writes=True), **rng.choice([_condition(rng, cell), *more])}


def _returning(rng, arguments):
    return arguments | {"ReturnValues": rng.choice(["NONE", "ALL_OLD"])}, WRITE


def get_item(rng, cell, _):
    return _get(rng, cell, {"AttributesToGet": [cell.attribute]})


def put_item(rng, cell, _):
    return _returning(rng, _put(rng, cell))


def update_item(rng, cell, _):
    return _returning(rng, _update(rng, cell, {"AttributeUpdates": {cell.attribute: {"Value": NEW}}}))


def delete_item(rng, cell, _):
    return _returning(rng, _checked(rng, cell, {"Expected": {cell.attribute: {"ComparisonOperator": "NOT_NULL"}}}))


def _search(rng, cell, legacy_filter):
    """The members that Query and Scan share, as expressions or in their older form."""
    if legacy_filter:
        present = {cell.attribute: {"ComparisonOperator": "NOT_NULL"}}
        shown = rng.choice([{"AttributesToGet": [cell.attribute]}, {legacy_filter: present}])
        traits = Trait.NAMES_ATTRIBUTE
    else:
        shown, traits = _projection(rng, cell, _expression(rng, cell, "FilterExpression", "attribute_exists(#a)"))
    if not shown.keys() & {"AttributesToGet", "ProjectionExpression"}:
        traits |= Trait.WHOLE_ITEMS
    index = rng.choice([{}, {}, {"IndexName": "local"}, {"IndexName": "global"}])
    return {"TableName": cell.table, **index, **shown}, Trait.READS | traits


def scan(rng, cell, _):
    return _search(rng, cell, rng.choice([None, "ScanFilter"]))


def query(rng, cell, _):
    legacy_filter = rng.choice([None, "QueryFilter"])
    arguments, traits = _search(rng, cell, legacy_filter)
    name, value = "tier", {"S": MINE}
    if arguments.get("IndexName") != "global":
        name, value, traits = "pk", {"S": cell.partition}, traits | Trait.NAMES_KEY
    if legacy_filter:
        key = {"KeyConditions": {name: {"ComparisonOperator": "EQ", "AttributeValueList": [value]}}}
    else:
        text = rng.choice([f"{name} = :k", f"(:k = {name})"])
        key = {"KeyConditionExpression": text, "ExpressionAttributeValues": {":k": value}}
    return arguments | key, traits


def _beside(own):
    """The key of another item of the user's, which stands beside the aimed one in a batch."""
    return replace(own, written="beside").key(writes=True)


def _by_table(rng, *pairs):
    tables = {}
    for cell, entry in rng.sample(pairs, len(pairs)):
        tables.setdefault(cell.table, []).append(entry)
    return tables


def batch_get_item(rng, cell, own):
    shown, traits = _projection(rng, cell, {"AttributesToGet": [cell.attribute]})
    tables = _by_table(rng, (cell, cell.key()), (own, _beside(own)))
    return {"RequestItems": {table: {"Keys": keys, **shown} for table, keys in tables.items()}}, READ | traits


def batch_write_item(rng, cell, own):
    put, delete = {"PutRequest": {"Item": _put(rng, cell)["Item"]}}, {"DeleteRequest": {"Key": cell.key(writes=True)}}
    aimed, traits = rng.choice([(put, WRITE), (delete, Trait.NAMES_KEY)])
    return {"RequestItems": _by_table(rng, (cell, aimed), (own, {"PutRequest": {"Item": _beside(own)}}))}, traits


def transact_get_items(rng, cell, own):
    aimed, traits = _get(rng, cell)
    parts = [{"Get": aimed}, {"Get": {"TableName": own.table, "Key": _beside(own)}}]
    return {"TransactItems": rng.sample(parts, 2)}, traits


def transact_write_items(rng, cell, own):
    verb, make = rng.choice([("Put", _put), ("Update", _update), ("Delete", _checked), ("ConditionCheck", _checked)])
    parts = [{verb: make(rng, cell)}, {"Put": {"TableName": own.table, "Item": _beside(own)}}]
    return {"TransactItems": rng.sample(parts, 2)}, WRITE


def execute_statement(rng, cell, _):
    statement = Statement(rng, cell)
    (make,) = rng.choices([statement.search, statement.get, statement.write], [6, 1, 2])
    return make(), statement.traits


def _statements(member):
    def make(rng, cell, own):
        statement = Statement(rng, cell)
        aimed, verb = rng.choice([(statement.get, "SELECT pk"), (statement.write, "DELETE")])
        beside = {"Statement": f"{verb} FROM \"{own.table.name}\" WHERE pk = '{MINE}' AND sk = 'beside'"}
        return {member: rng.sample([aimed(), beside], 2)}, statement.traits

    return make


ITEM_OPERATIONS = {
    "BatchExecuteStatement": _statements("Statements"),
    "BatchGetItem": batch_get_item,
    "BatchWriteItem": batch_write_item,
    "DeleteItem": delete_item,
    "ExecuteStatement": execute_statement,
    "ExecuteTransaction": _statements("TransactStatements"),
    "GetItem": get_item,
    "PutItem": put_item,
    "Query": query,
    "Scan": scan,
    "TransactGetItems": transact_get_items,
    "TransactWriteItems": transact_write_items,
    "UpdateItem": update_item,
}


def draw(rng, tenant, operation, kinds):
    """A call on a tenant's cell in one of these kinds of places."""
    aim = Ref(rng.choice(kinds), tenant, rng.choice(REGIONS), rng.choice(["name", "arn"]))
    arguments, traits = ITEM_OPERATIONS[operation](rng, cell_of(aim), cell_of(replace(aim, tenant=MINE)))
    return Call("dynamodb", operation, aim.region, arguments, aim, traits | Trait.USES_DATA)
