extension StoreSchema {
  /// The log of members and slots, and its leader.
  static let logFunctions: String = """
    -- The leader's row in each row, and what follows the reader's last entry: the snapshot, with -1
    -- as its previous index, if the log doesn't reach back that far.
    create type reading as (
      term bigint, beats bigint, last bigint, holder bigint, node bigint, peers bigint,
      address text, is_replicated boolean, clock bigint,
      index bigint, previous bigint, bytes bytea);

    create function follow(own bigint, known_term bigint, known bigint)
    returns setof reading \(plpgsql) as $$
    declare r reading;
    begin
      for r in
        with base as (
          select s.index, s.state from snapshot s where s.index > known
            and (known = 0 or not exists (select from log where previous = known)))
        select l.*, current_setting('synchronous_standby_names') <> ''
            and current_setting('synchronous_commit') in ('on', 'remote_apply'), 0::bigint, e.*
        from leader l left join (
          select index, -1::bigint, state from base
          union all
          select * from log where index > coalesce((select index from base), known)
        ) e on true order by e.index
      loop
        if r.holder = own then r.clock := nextval('indexes'); end if;
        return next r;
      end loop;
      if r.term <> known_term or r.last <> known then perform confirm(own); end if;
    end $$;

    -- Safe at any time. With seen_beats >= 0, only if the leader hasn't written since.
    create function seize(
      own bigint, known_term bigint, known bigint, own_node bigint, own_peers bigint,
      own_address text, seen_beats bigint
    ) returns setof reading \(plpgsql) as $$
    begin
      perform begin_write();
      update leader set term = term + 1, beats = beats + 1, holder = own, node = own_node,
        peers = own_peers, address = own_address
      where term = known_term and (beats = seen_beats or seen_beats < 0);
      return query select * from follow(own, known_term, known);
    end $$;

    -- A repetition finds another last entry, and only reads. The state is as of `known`.
    create function propose(
      own bigint, known_term bigint, known bigint, own_node bigint, own_peers bigint,
      entries bytea[], new_state bytea
    ) returns setof reading \(plpgsql) as $$
    declare bytes bytea; latest bigint := known;
    begin
      perform begin_write();
      update leader set beats = beats + 1, node = own_node, peers = own_peers
      where holder = own and term = known_term and last = known;
      if found then
        if new_state <> '' then
          delete from log where index <= (select index from snapshot);
          update snapshot set index = known, state = new_state;
        end if;
        foreach bytes in array entries loop
          insert into log values (nextval('indexes'), latest, bytes) returning index into latest;
        end loop;
        if latest <> known then update leader set last = latest; end if;
      end if;
      return query select * from follow(own, known_term, known);
    end $$;
    """
}
