"""The calls of both clients. Each is documented at the function that it wraps."""

from . import (
    batches,
    certified_reads,
    creation,
    declarations,
    erasure,
    events,
    exchange,
    files,
    links,
    moves,
    names,
    payments,
    readers,
    reads,
    receipts,
    sealing,
    sending,
    splits,
)
from .search import search
from .session import Session
from .statements import attest
from .transport import AsyncTransport, Transport, async_items, awaitable, blocking, blocking_items


class Client(Transport):
    """A client of a federation. Threads can share it."""

    current_height = blocking(Session.current_height)
    chain_for_terms = blocking(Session.chain_for_terms)
    send = blocking(sending.send)
    send_group = blocking(sending.send_group)
    send_all = blocking(batches.send_all)
    create = blocking(creation.create)
    prepare_create = blocking(creation.prepare_create)
    declare_class = blocking(creation.declare_class)
    prepare_class = blocking(creation.prepare_class)
    class_to_change = blocking(declarations.class_to_change)
    change_class = blocking(declarations.change_class)
    policy = blocking(declarations.policy)
    vote_for_policy = blocking(declarations.vote_for_policy)
    transfer = blocking(payments.transfer)
    prepare_transfer = blocking(payments.prepare_transfer)
    claim = blocking(payments.claim)
    refund = blocking(payments.refund)
    attest = blocking(attest)
    revoke = blocking(payments.revoke)
    bind = blocking(exchange.bind)
    offer = blocking(exchange.offer)
    review = blocking(exchange.review)
    accept = blocking(exchange.accept)
    split = blocking(splits.split)
    move = blocking(moves.move)
    lock = blocking(moves.lock)
    await_move = blocking(moves.await_move)
    voucher = blocking(reads.voucher)
    move_report = blocking(links.move_report)
    local_asset = blocking(links.local_asset)
    notice_request = blocking(links.notice_request)
    notices = blocking(links.notices)
    deliver = blocking(links.deliver)
    link = blocking(links.link)
    open_moves = blocking_items(links.open_moves)
    links = blocking(links.links)
    reader_key = blocking(readers.reader_key)
    publish_reader_key = blocking(sealing.publish_reader_key)
    open = blocking(sealing.open_sealed)
    grant = blocking(sealing.grant)
    plan_erasure = blocking(erasure.plan_erasure)
    erase = blocking(erasure.erase)
    erasure_status = blocking(erasure.erasure_status)
    receipt = blocking(receipts.receipt)
    certify = blocking(receipts.certify)
    verify = blocking(receipts.verify)
    verify_file = blocking(files.verify_file)
    certified = blocking(certified_reads.certified)
    certified_items = blocking_items(certified_reads.certified_items)
    get = blocking(reads.get)
    transaction = blocking(reads.transaction)
    current_class = blocking(reads.current_class)
    balance = blocking(reads.balance)
    asset = blocking(reads.asset)
    resolve = blocking(names.resolve)
    search = blocking(search)
    supply = blocking(reads.supply)
    account_statement = blocking(reads.account_statement)
    items = blocking_items(reads.items)
    assets = blocking_items(reads.assets)
    outputs = blocking_items(reads.outputs)
    transactions = blocking_items(reads.transactions)
    statements = blocking_items(reads.statements)
    classes = blocking_items(reads.classes)
    history = blocking_items(reads.history)
    holders = blocking_items(reads.holders)
    balances = blocking_items(reads.balances)
    movements = blocking_items(reads.movements)
    escrows = blocking_items(reads.escrows)
    erasures = blocking_items(erasure.erasures)
    stream = blocking_items(events.stream)


class AsyncClient(AsyncTransport):
    """The same for asyncio. A cancelled write may still be committed."""

    current_height = awaitable(Session.current_height)
    chain_for_terms = awaitable(Session.chain_for_terms)
    send = awaitable(sending.send)
    send_group = awaitable(sending.send_group)
    send_all = awaitable(batches.send_all)
    create = awaitable(creation.create)
    prepare_create = awaitable(creation.prepare_create)
    declare_class = awaitable(creation.declare_class)
    prepare_class = awaitable(creation.prepare_class)
    class_to_change = awaitable(declarations.class_to_change)
    change_class = awaitable(declarations.change_class)
    policy = awaitable(declarations.policy)
    vote_for_policy = awaitable(declarations.vote_for_policy)
    transfer = awaitable(payments.transfer)
    prepare_transfer = awaitable(payments.prepare_transfer)
    claim = awaitable(payments.claim)
    refund = awaitable(payments.refund)
    attest = awaitable(attest)
    revoke = awaitable(payments.revoke)
    bind = awaitable(exchange.bind)
    offer = awaitable(exchange.offer)
    review = awaitable(exchange.review)
    accept = awaitable(exchange.accept)
    split = awaitable(splits.split)
    move = awaitable(moves.move)
    lock = awaitable(moves.lock)
    await_move = awaitable(moves.await_move)
    voucher = awaitable(reads.voucher)
    move_report = awaitable(links.move_report)
    local_asset = awaitable(links.local_asset)
    notice_request = awaitable(links.notice_request)
    notices = awaitable(links.notices)
    deliver = awaitable(links.deliver)
    link = awaitable(links.link)
    open_moves = async_items(links.open_moves)
    links = awaitable(links.links)
    reader_key = awaitable(readers.reader_key)
    publish_reader_key = awaitable(sealing.publish_reader_key)
    open = awaitable(sealing.open_sealed)
    grant = awaitable(sealing.grant)
    plan_erasure = awaitable(erasure.plan_erasure)
    erase = awaitable(erasure.erase)
    erasure_status = awaitable(erasure.erasure_status)
    receipt = awaitable(receipts.receipt)
    certify = awaitable(receipts.certify)
    verify = awaitable(receipts.verify)
    verify_file = awaitable(files.verify_file)
    certified = awaitable(certified_reads.certified)
    certified_items = async_items(certified_reads.certified_items)
    get = awaitable(reads.get)
    transaction = awaitable(reads.transaction)
    current_class = awaitable(reads.current_class)
    balance = awaitable(reads.balance)
    asset = awaitable(reads.asset)
    resolve = awaitable(names.resolve)
    search = awaitable(search)
    supply = awaitable(reads.supply)
    account_statement = awaitable(reads.account_statement)
    items = async_items(reads.items)
    assets = async_items(reads.assets)
    outputs = async_items(reads.outputs)
    transactions = async_items(reads.transactions)
    statements = async_items(reads.statements)
    classes = async_items(reads.classes)
    history = async_items(reads.history)
    holders = async_items(reads.holders)
    balances = async_items(reads.balances)
    movements = async_items(reads.movements)
    escrows = async_items(reads.escrows)
    erasures = async_items(erasure.erasures)
    stream = async_items(events.stream)
