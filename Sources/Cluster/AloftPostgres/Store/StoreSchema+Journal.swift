extension StoreSchema {
  /// The calls of `SessionJournal`. Each returns an index, 0 for refused, or -1 for lost.
  static let journalFunctions: String = """
    create function has_lost(own bigint, n bigint) returns boolean \(plpgsql) as $$
    begin
      return not exists (select from heads where stream = own and number >= n);
    end $$;

    create function lacks_image(place bigint, at bigint) returns boolean \(plpgsql) as $$
    begin
      return at > 0 and not exists (select from images where slot = place and index >= at);
    end $$;

    create function open_stream(
      own bigint, own_epoch bigint, wanted bit(16384), former bigint, n bigint
    ) returns bigint \(plpgsql) as $$
    declare latest bigint; result bigint;
    begin
      perform begin_write();
      -- One at a time.
      update cluster set epoch = greatest(epoch, own_epoch) returning epoch into latest;
      if former <> 0 and has_lost(former, n) then return -1; end if;
      select index into result from heads where stream = own;
      if found then return result; end if;
      if latest > own_epoch then return 0; end if;
      update heads set sealed = now() where sealed is null and stream in (
        select id from streams where id = former or bit_count(slots & wanted) > 0);
      result := nextval('indexes');
      if bit_count(wanted) > 0 then
        insert into streams values (own, wanted);
        insert into heads values (own, 0, result, null);
      end if;
      return result;
    end $$;

    -- The lock on the stream's head is the fence.
    create function append(own bigint, n bigint, bytes bytea) returns bigint \(plpgsql) as $$
    declare result bigint; reached bigint;
    begin
      perform begin_write();
      update heads set number = n + 1, index = nextval('indexes')
      where stream = own and number = n and sealed is null returning index into result;
      if found then
        insert into journal values (own, result, bytes);
        return result;
      end if;
      -- A write, so that this response waits for the standby, too.
      update heads set number = number where stream = own
      returning number, index into reached, result;
      return case reached when n + 1 then result when n then 0 else -1 end;
    end $$;

    create function put_images(at bigint, slots bigint[], parts bigint[], contents bytea[])
    returns bigint \(plpgsql) as $$
    begin
      insert into images select s, p, at, c from unnest(slots, parts, contents) as given (s, p, c)
      on conflict (slot, part) do update set index = at, image = excluded.image
      where images.index < at;
      delete from images where slot = any (slots) and part > 0 and index < at;
      return at;
    end $$;

    create function store_images(
      own bigint, n bigint, at bigint, slots bigint[], parts bigint[], contents bytea[],
      last_slot bigint, last_at bigint
    ) returns bigint \(plpgsql) as $$
    begin
      perform begin_write();
      if has_lost(own, n) or lacks_image(last_slot, last_at) then return -1; end if;
      -- A repetition may change nothing.
      perform confirm(own);
      return put_images(at, slots, parts, contents);
    end $$;

    -- A sealed stream keeps the slots that still need it. Its head stays for a week, for an owner
    -- that has yet to learn what became of its last entry.
    create function trim_journal(
      own bigint, n bigint, at bigint, stored bit(16384), is_whole boolean,
      last_slot bigint, last_at bigint
    ) returns bigint \(plpgsql) as $$
    begin
      perform begin_write();
      if has_lost(own, n) or lacks_image(last_slot, last_at) then return -1; end if;
      if is_whole then delete from journal where stream = own and index <= at; end if;
      update streams set slots = slots & ~stored where id in (
        select id from streams join heads on stream = id
        where sealed is not null and index <= at and bit_count(slots & stored) > 0
        order by id for update of streams);
      if found then
        with spent as (delete from streams where bit_count(slots) = 0 returning id)
        delete from journal where stream in (select id from spent);
        delete from heads
        where sealed < now() - interval '7 days' and stream not in (select id from streams);
      end if;
      return at;
    end $$;

    -- Stable, so both queries see the same moment. Entries have -1 as their slot.
    create function load_slots(wanted bit(16384)) returns table (place int, at bigint, bytes bytea)
    stable \(plpgsql) set work_mem = '32MB' as $$
    begin
      return query select slot, index, image from images i
        where get_bit(wanted, slot) = 1 and (
          part = 0 or index = (select index from images where slot = i.slot and part = 0));
      return query select -1, index, entry from journal
        where stream = any (array(select id from streams where bit_count(slots & wanted) > 0))
        order by index;
    end $$;
    """
}
