"""The rules from which postgres_grammar.py draws statements for PostgreSQL.

Each line of a rule is an alternative. An alternative that is listed several times is that much more likely.

    {A|B|}       A, B or nothing
    @12 A        an alternative that needs release 12
    $name        the rule `name`, or else the method of `Grammar` with that name
    $*name       the same, for a newly drawn column
    $t, $c, $n   the table, the current column, and a number below 200
    $type        the type of the column; `$edge`, `$ordinary` and `$series` are values of that type

For example, `$c IS {|NOT} NULL` may become `b IS NOT NULL`. Empty alternatives count too, so `{||DESC}` yields `DESC`
one time in three. A bare `n` is an SQL column: the row number that `generate_series` provides.

The tables are `t0` and `t1`. Each has an integer `id`, columns of random types from `a` on, and a text `payload`. Other
objects are named after their table: `p0_t1` is a partition or a child, `i0_t1` an index, and `k0_t1` a constraint.

The main rules are `create`, `index`, `write`, `query`, `plan`, `reorganization` and `command`.
"""

VALUES = {
    "value": "{$edge::$type|$ordinary}",
    "nullable": "{$value|$value|$value|NULL::$type}",
    "flag": "{true|false}",
    # The value of a column in the row `n`. With `n % 7`, the unusual values are scattered over the rows. With `n / 40 %
    # 7`, they come in runs of 40 rows, which fill pages.
    "cell": """
        $series
        $nullable
        CASE n {|/ 40} % {3|7|50} WHEN 0 THEN $nullable WHEN 1 THEN $edge::$type WHEN 2 THEN $value ELSE $series END
        CASE n {|/ 40} % {2|7|50} WHEN 0 THEN NULL WHEN 1 THEN $edge::$type ELSE $series END""",
    # The longer texts are compressed, or are moved to the TOAST table, or both.
    "long_text": """
        repeat('x', {0|126|2000|9000|300000})
        (SELECT string_agg(repeat(md5(i::text), {1|4}), '') FROM generate_series(1, {4|62|300}) i)""",
    # The payload of the row `n`, which is long in only a few rows.
    "payload": "CASE WHEN n % 300 IN (1, $n) THEN $long_text ELSE {NULL|repeat('-', {1|50|200})} END",
    # A source of row numbers `n` for a FROM clause.
    "ids": "generate_series({0, 5|0, 200|$n, 60|$n, 200|200, 0, -3|200, 600}) n",
    "any_table": "t{0|1}",
}

CONDITIONS = {
    "operator": "{=|=|<|<=|>|>=|<>}",
    "comparison": """
        $c $operator $value
        $value $operator $c
        $c IS {|NOT} NULL
        $c {|NOT} BETWEEN {|SYMMETRIC} $value AND $value
        $c {||NOT} IN ($value, $value, $nullable)
        {$c IS {|NOT} DISTINCT FROM $nullable|$c $operator (SELECT $nullable)|($c, id) $operator ($value, $n)}""",
    "by_id": "id {$operator $n|$operator {ANY|ALL} (ARRAY[$n, $n, {$n|NULL}])|% {2|7} = 0}",
    "term": "{$comparison|$own_condition}",
    "condition": "{$term|$term|$term {AND|OR} {$term|$*term|$by_id}|{|NOT} ($term OR $*term) AND {$*term|$by_id}}",
    # `without_shortcuts` in postgres_checks.py looks for the comment.
    "where": "WHERE /*filter*/($condition)",
}

# The result of a query must not depend on the order of rows, nor on which of several equal values stands for them.
QUERIES = {
    "order": "{||DESC} {||NULLS FIRST|NULLS LAST}",
    # One side of a join: a few rows with the columns `id` and `v`.
    "side": "(SELECT id, {$c|$c|coalesce($c, $value)} AS v FROM $t {$where|$*where|WHERE true} AND $few_rows)",
    "few_rows": "id BETWEEN 0 AND {10|40}",
    "join": "{|LEFT|RIGHT|FULL} JOIN",
    "frame": "{|RANGE BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING|@11 GROUPS 1 PRECEDING EXCLUDE {TIES|GROUP}}",
    "scan": "SELECT {id|$c|$c|id, $*c|1|id, md5(payload)} FROM $t $where",
    # Plain scans, then sorting, aggregates, joins, subqueries, set operations and window functions.
    "query": """
        $scan
        $scan
        $scan
        $scan
        SELECT id FROM $t {|$where} ORDER BY $c $order, id {|DESC} LIMIT $n {|OFFSET $n}
        SELECT {count(*)|min(id), max(id)|count(DISTINCT $c)} FROM $t $where
        SELECT count(*), sum(id) FROM $t {|$where} GROUP BY {$c|$c, $*c|{ROLLUP|CUBE} ($c, $*c)}
        SELECT DISTINCT ON ($c) id FROM $t {|$where} ORDER BY $c $order, id
        SELECT x.id, y.id FROM $side x $join $side y ON {x.v = y.v|x.id = y.id} {|AND x.v $operator y.v}
        SELECT x.id, z.id FROM $side x $join $side y USING (id) $join $side z ON y.v = z.v {|WHERE z.v IS NULL}
        SELECT id FROM $side x WHERE {|NOT} {v IN (SELECT v FROM $side y)|EXISTS (SELECT FROM $side y WHERE v = x.v)}
        SELECT id, k FROM $side x, LATERAL (SELECT count(*) k FROM $side y WHERE v $operator x.v) z
        SELECT count(*) FROM (SELECT $c FROM $t $where {UNION|INTERSECT|EXCEPT} {|ALL} SELECT $c FROM $t $*where) x
        SELECT * FROM (SELECT id, {rank()|count(*)} OVER (ORDER BY v $order $frame) k FROM $side x) y WHERE k <= $n""",
    # Settings that push the planner away from its usual choice.
    "plan": "SET LOCAL enable_seqscan = {off|off|off|on}; SET LOCAL $scan_setting; SET LOCAL $plan_setting",
    "scan_setting": "enable_{bitmapscan|bitmapscan|indexscan|indexonlyscan} = off",
    "plan_setting": """
        enable_{hashjoin|mergejoin|nestloop|hashagg|sort|material} = off
        enable_hashjoin = off; SET LOCAL enable_{mergejoin|nestloop} = off
        {work_mem = 64|constraint_exclusion = on}
        @11 enable_partitionwise_{join|aggregate} = on""",
    # Settings for sequential scans, whose results serve as the reference.
    "plain_plan": "SET LOCAL enable_seqscan = on; SET LOCAL enable_indexscan = off; SET LOCAL enable_bitmapscan = off",
}

INDEXES = {
    "fill": "{|WITH (fillfactor = {10|70|100})}",
    "btree_options": "{$fill|$fill|@13 WITH (deduplicate_items = off)}",
    "brin_options": "WITH (pages_per_range = {1|1|2|128}, autosummarize = $flag)",
    "gin_options": "WITH (fastupdate = $flag {|, gin_pending_list_limit = 64})",
    "gist_options": "{$fill|WITH (buffering = on)}",
    "scalar_index": "{hash ($c) $fill|brin ($c {|@14 $brin_class} {|, id}) $brin_options|brin ($c) $brin_options}",
    # A B-tree on the current column, alone or with a second one.
    "btree": "btree ({$c $order|$c $order, {id|$*c} $order|$*c, $c}) {||@11 INCLUDE (id)} $btree_options",
    # The end of a CREATE INDEX. One index in five is partial.
    "index": "ON $t USING {$btree|$own_index|$own_index} {||||WHERE {$c IS NOT NULL|id < 60|$c $operator $edge}}",
    "index_name": "i{0|1|2}_$t",
}

TABLES = {
    "definition": "$c $type {||DEFAULT $value}",
    "layout": "$definitions, payload text {|@12 , twice int8 GENERATED ALWAYS AS (id * 2::int8) STORED}",
    # A partitioned table has two partitions, which divide the rows by their ids or by the values of a column.
    "first_part": "CREATE TABLE p0_$t PARTITION OF $t FOR VALUES",
    "second_part": "CREATE TABLE p1_$t PARTITION OF $t",
    "by_hash": "$first_part WITH (MODULUS 2, REMAINDER 0); $second_part FOR VALUES WITH (MODULUS 2, REMAINDER 1)",
    "by_range": "$first_part FROM (MINVALUE) TO (30); $second_part {DEFAULT|FOR VALUES FROM (30) TO (MAXVALUE)}",
    "by_value": """
        LIST ($c); $first_part IN ($edge {|, NULL}); $second_part DEFAULT
        RANGE ($c, id); $first_part FROM ($edge, $n) TO (MAXVALUE, MAXVALUE); $second_part DEFAULT""",
    # Plain tables, with or without a child, and then the partitioned ones.
    "create": """
        CREATE TABLE $t (id int PRIMARY KEY {|GENERATED BY DEFAULT AS IDENTITY}, $layout)
        CREATE TABLE $t (id int PRIMARY KEY, $layout) WITH ($storage)
        CREATE TABLE $t (id int {|UNIQUE}, $layout) {|; CREATE TABLE p0_$t () INHERITS ($t)}
        @11 CREATE TABLE $t (id int PRIMARY KEY, $layout) PARTITION BY {HASH (id); $by_hash|RANGE (id); $by_range}
        @11 CREATE TABLE $t (id int, $layout) PARTITION BY $by_value""",
    "storage": """
        fillfactor = {30|70|100}
        autovacuum_vacuum_threshold = 0, autovacuum_vacuum_scale_factor = 0
        @11 toast_tuple_target = {128|8160}
        @12 vacuum_{truncate|index_cleanup} = $flag""",
    # Constraints, and the other clauses of ALTER TABLE.
    "deferral": "{||DEFERRABLE {|INITIALLY DEFERRED}}",
    "reaction": "{CASCADE|CASCADE|NO ACTION|RESTRICT|SET NULL}",
    "constraint": """
        CHECK ($c <> $edge OR $by_id) {|NOT VALID}
        UNIQUE {|@15 NULLS NOT DISTINCT} ($c {|, id|, id}) $deferral
        FOREIGN KEY (id) REFERENCES $any_table (id) ON DELETE $reaction ON UPDATE $reaction $deferral {|NOT VALID}""",
    "constraint_name": "k{0|1}_$t",
    "alteration": """
        ADD {d|e} {$any_type|$type DEFAULT $nullable|$type NOT NULL DEFAULT $value}
        DROP $c CASCADE
        ALTER $c DROP DEFAULT, ALTER $c TYPE {text|$type USING $nullable}
        ALTER $c {SET DEFAULT $nullable|{SET|DROP} NOT NULL|SET STATISTICS {0|1|1000}}
        ADD CONSTRAINT $constraint_name $constraint
        ADD $constraint
        {VALIDATE CONSTRAINT|DROP CONSTRAINT IF EXISTS} $constraint_name""",
}

WRITES = {
    # A source of row numbers, such as `$ids`, must follow.
    "insert": "INSERT INTO $t (id, $names, payload) SELECT n, $cells, $payload FROM",
    "assignment": "{$c = $nullable|$c = $nullable|$c = DEFAULT|payload = '$n'|id = $t.id {+|-} {30|1000}}",
    # The clauses of MERGE.
    "matched": "WHEN MATCHED {|AND ($*term)} THEN {DELETE|UPDATE SET $assignment}",
    "unmatched": """
        WHEN NOT MATCHED THEN {INSERT (id, $c) VALUES (n, $cell)|DO NOTHING}
        @17 WHEN NOT MATCHED BY SOURCE AND $by_id THEN {DELETE|UPDATE SET $assignment}""",
    # `$export` writes the rows to a file, and `COPY $copied` reads them back.
    "copied": "$t (id, $names, payload) FROM '/tmp/$t'",
    "export": "LOCK $t; COPY (SELECT id, $names, payload FROM $t) TO '/tmp/$t'",
    "write": """
        $insert $ids ON CONFLICT DO NOTHING
        $insert $ids ON CONFLICT {DO NOTHING|(id) DO UPDATE SET $c = excluded.$c {|WHERE $t.$by_id}}
        UPDATE $t SET $assignment WHERE {$*condition|$by_id}
        UPDATE $t SET {$c = $nullable|payload = $long_text} WHERE id IN ($n, $n)
        DELETE FROM $t WHERE {$condition AND|} $by_id
        WITH gone AS (DELETE FROM $t WHERE $by_id RETURNING *) INSERT INTO $t (id, $c) SELECT id, $c FROM gone
        @15 MERGE INTO $t USING $ids ON id = n $matched $unmatched""",
}

MAINTENANCE = {
    "concurrently": "{|@12 CONCURRENTLY|@12 CONCURRENTLY}",
    "vacuum_option": """
        {FREEZE|ANALYZE|DISABLE_PAGE_SKIPPING}
        @12 {INDEX_CLEANUP|TRUNCATE|SKIP_LOCKED|@14 PROCESS_TOAST} $flag""",
    "vacuum": "VACUUM {|($vacuum_option)|($vacuum_option, $vacuum_option)} $t",
    "trigger": "TRIGGER idle BEFORE UPDATE ON $t FOR EACH ROW EXECUTE PROCEDURE suppress_redundant_updates_trigger()",
    # No transaction notices these, not even one with an older snapshot.
    "tuning": """
        ALTER TABLE $t SET ($storage)
        ALTER TABLE $t REPLICA IDENTITY {FULL|DEFAULT}
        DROP TRIGGER IF EXISTS idle ON $t; CREATE $trigger
        {GRANT SELECT ON $t TO|REVOKE ALL ON $t FROM} PUBLIC
        ANALYZE $t""",
    # These statements rebuild, copy or rename a table, and must leave its rows unchanged.
    "reorganization": """
        $tuning
        CREATE INDEX {|$index_name} $index
        {REINDEX TABLE $t|DROP INDEX IF EXISTS $index_name}
        CREATE INDEX sorted_$t ON $t USING $btree; CLUSTER $t USING sorted_$t; DROP INDEX sorted_$t
        ALTER TABLE $t ALTER $c TYPE $type {|USING coalesce($c)}
        ALTER TABLE $t ALTER payload SET {STORAGE {MAIN|EXTERNAL|EXTENDED}|@14 COMPRESSION {pglz|lz4}}
        ALTER TABLE $t SET UNLOGGED; ALTER TABLE $t SET LOGGED
        ALTER TABLE $t RENAME TO old_$t; ALTER TABLE old_$t RENAME TO $t
        UPDATE $t SET $c = $c, payload = substr(payload, 1) WHERE $by_id
        $export {; TRUNCATE $t; COPY $copied (FREEZE $flag)|(FORMAT binary); TRUNCATE $t; COPY $copied (FORMAT binary)}
        @11 ALTER TABLE $t DETACH PARTITION p1_$t; ALTER TABLE $t ATTACH PARTITION p1_$t DEFAULT""",
}

COMMANDS = {
    "large_object": "90000{0|1}",
    # Statements about objects other than tables and indexes.
    "other_object": """
        CREATE MATERIALIZED VIEW IF NOT EXISTS m_$t AS SELECT id, $c AS v FROM $t; REFRESH MATERIALIZED VIEW m_$t
        CREATE STATISTICS IF NOT EXISTS s_$t ON id, $c FROM $t
        CREATE SEQUENCE IF NOT EXISTS counter; ALTER SEQUENCE counter {RESTART|{|NO} CYCLE|CACHE 1$n|OWNED BY $t.id}
        SELECT lo_{from_bytea($large_object, 'x')|put($large_object, $n * 100, $long_text::bytea)|unlink($large_object)}
        {CREATE ROLE|DROP ROLE IF EXISTS|GRANT SELECT ($c) ON $t TO} reader
        COMMENT ON COLUMN $t.$c IS {NULL|'$n'}""",
    # These can be a part of a transaction.
    "statement": """
        $write
        $write
        $write
        $write
        $reorganization
        ALTER TABLE $t $alteration {||, $*alteration}
        $other_object
        {TRUNCATE $t {|RESTART IDENTITY} CASCADE; $insert $ids|DROP TABLE $t CASCADE|CHECKPOINT}""",
    # These cannot be a part of a transaction.
    "utility": """
        $vacuum
        $vacuum
        VACUUM FULL {$t|$t|pg_class|pg_index|pg_authid}
        CREATE INDEX CONCURRENTLY {|$index_name} $index
        {REINDEX TABLE $concurrently $t|DROP INDEX CONCURRENTLY IF EXISTS $index_name}""",
    # The input of the operation `command`: one statement, two in a row, or a transaction with a savepoint.
    "command": """
        $statement
        $statement
        $utility
        $*statement; $*statement
        BEGIN; $*statement; SAVEPOINT s; $*statement; {ROLLBACK TO|RELEASE} s; $*write; {COMMIT|COMMIT|ROLLBACK}""",
}

RULES = VALUES | CONDITIONS | QUERIES | INDEXES | TABLES | WRITES | MAINTENANCE | COMMANDS
