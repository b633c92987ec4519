x-member: &member
  image: zookeeper:3.9
  pull_policy: missing
  restart: unless-stopped

x-settings: &settings
  ZOO_SERVERS: server.1=zoo1:2888:3888;2181 server.2=zoo2:2888:3888;2181 server.3=zoo3:2888:3888;2181
  ZOO_TICK_TIME: 2000
  ZOO_AUTOPURGE_PURGEINTERVAL: 24

services:
  zoo1:
    <<: *member
    hostname: zoo1
    environment:
      <<: *settings
      ZOO_MY_ID: 1
    ports:
      - "2181:2181"
    volumes:
      - data1:/data
      - datalog1:/datalog

  zoo2:
    <<: *member
    hostname: zoo2
    environment:
      <<: *settings
      ZOO_MY_ID: 2
    ports:
      - "2182:2181"
    volumes:
      - data2:/data
      - datalog2:/datalog

  zoo3:
    <<: *member
    hostname: zoo3
    environment:
      <<: *settings
      ZOO_MY_ID: 3
    ports:
      - "2183:2181"
    volumes:
      - data3:/data
      - datalog3:/datalog

volumes:
  data1:
  data2:
  data3:
  datalog1:
  datalog2:
  datalog3:
