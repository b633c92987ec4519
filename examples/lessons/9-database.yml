title: The database's node dies
description: >-
  Why a replica waits for its data, and what a standby copy and a manual failover change.

  In a sandbox, let node3 fail too, and select `db.1` to read what it waits for. Which command should have followed
  the move?
nodes:
  - {count: 1, role: manager}
  - {count: 2, role: worker}
stack:
  services:
    db:
      image: "postgres:17"
      volumes: ["data:/var/lib/postgresql/data"]
      deploy: {placement: {constraints: [node.role==worker]}}
    web: {image: "web:1", depends_on: [db], deploy: {replicas: 4}}
  volumes: {data: {name: data}}
events:
  - {at: 10s, fail: node2}
  - {at: 60s, recover: node2}
  - {at: 90s, copy: {volume: data, to: node3, schedule: "*/15 * * * *"}}
  - {at: 40m, fail: node2}
  - {at: 50m, move: {volume: data, to: node3, from_copy: true}}
  - {at: 55m, recover: node2}
questions:
  - at: 10s
    answer_at: 50s
    ask: >-
      `db` keeps its data in the volume `data`, which is a directory on the disk of node2. It may run on any worker,
      and node3 has room. node2 loses power.

      Where does db.1 run after the repair?
    choices: [node1, node3, nowhere]
    where: db.1
    expect: nowhere
    explanation: >-
      The replicas of `web` are replaced within seconds, because one node is as good as another for them. On node3, `db`
      would start with an empty database, look healthy, and take orders that the real one never sees. So it waits for
      its data. Docker Swarm does not wait: it starts `db` on node3 with an empty volume.
  - at: 60s
    answer_at: 80s
    ask: >-
      It was only a fuse. node2 starts again, and its disk is as it was.

      Where does db.1 run then?
    choices: [node2, node3, nowhere]
    where: db.1
    expect: node2
    explanation: >-
      Waiting has cost a minute and no data. Most failures end like this one, and the leader cannot tell them from those
      that last. In Docker Swarm, `db` stays on node3, without the data of node2.
  - at: 90s
    answer_at: 45m
    ask: >-
      You prepare for a failure that lasts: `miniswarm volume copy data node3 --schedule '*/15 * * * *'` keeps a
      standby copy on node3, refreshed every 15 minutes. At minute 40, node2 dies again.

      Where does db.1 run five minutes later?
    choices: [node2, node3, nowhere]
    where: db.1
    expect: nowhere
    explanation: >-
      The copy is from minute 30. Failing over to it loses ten minutes of writes, and waiting means downtime until node2
      is back. Which is worse depends on the data and on what has happened to the machine. The cluster knows neither, so
      it leaves that to you. Docker Swarm has no standby copies.
  - at: 50m
    answer_at: 51m
    ask: >-
      The repair will take days, they say. You decide: `miniswarm volume move data node3 --from-copy`.

      Where does db.1 run then?
    choices: [node2, node3, nowhere]
    where: db.1
    expect: node3
    explanation: >-
      The copy becomes the volume, and the replica follows its data. The schedule determined the data loss, and your
      reaction time the downtime. The copy is used up now, so make a new one on another node. Docker Swarm cannot move a
      local volume: you restore your own backup.
  - at: 55m
    answer_at: 56m
    ask: >-
      node2 is repaired after all. Its disk has the ten minutes that the copy lacked, and node3 has five minutes of new
      writes.

      Which node has the current data?
    choices: [node2, node3, both]
    volume: data
    expect: node3
    explanation: >-
      Your decision stands: the data on node2 is marked as outdated, and no replica starts with it, so two databases
      never diverge. It is not deleted: the "Volumes" tab lists it, and you can export it to look for the lost writes.
      Docker Swarm does not track this: a replica uses whichever `data` its node has.
