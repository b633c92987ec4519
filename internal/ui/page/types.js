// The responses of the server, as its Go types define them. Empty lists are left out. This file is only read by tsc.

/**
 * @typedef {{id: string, kind: 'live'|'recording'|'sandbox'|'lesson', title: string, canChange: boolean,
 *   link: string, exercise?: string}} Source
 * @typedef {{sources: Source[], lessons: {id: string, title: string, summary: string, number: number}[],
 *   challenges: Challenge[]}} Catalog
 * @typedef {{kind: 'task'|'node'|'service', id: string}} Selection
 * @typedef {Selection & {name: string}} Match
 *
 * @typedef {{kind: 'change'|'decision'|'status'|'problem', text: string, about?: Selection}} Line
 * @typedef {{number: number, time: number, leader: string, lines?: Line[], scripted?: boolean}} Step
 * @typedef {{revision: number, first: number, start: number, problem: string, unsettled: boolean,
 *   mistake?: Mistake, link: string, noLink: string, steps?: Step[]}} Timeline
 *
 * @typedef {{method?: string, body?: string|Blob, signal?: AbortSignal}} SendOptions
 * @typedef {(address: string, options: SendOptions) => Promise<Response>} Send
 *
 * @typedef {{total: number, reserved: number}} Resource
 * @typedef {{cpu: number|null, memory: number|null}} Usage What is unknown is null.
 * @typedef {{about?: Match, text: string, advice?: string}} Problem
 * @typedef {{name: string, leader: boolean, reachable: boolean, index: number}} Manager
 *
 * @typedef {object} Task
 * @property {string} id
 * @property {string} name
 * @property {number} slot
 * @property {string} service
 * @property {number} color
 * @property {'waiting'|'starting'|'running'|'stopping'|'failed'|'lost'|'ended'} state
 * @property {number} [cpu]
 * @property {number} [memory]
 * @property {boolean} [outdated]
 * @property {'arrives'|'leaves'} [preview]
 *
 * @typedef {object} ClusterNode
 * @property {string} id
 * @property {string} name
 * @property {string} role
 * @property {string} state
 * @property {string} availability
 * @property {Record<string, string>} [labels]
 * @property {Resource} cpu
 * @property {Resource} memory
 * @property {Task[]} [tasks]
 * @property {number} moreTasks
 *
 * @typedef {object} Service
 * @property {string} id
 * @property {string} name
 * @property {number} color
 * @property {string} image
 * @property {string} mode
 * @property {number} wanted
 * @property {number} done
 * @property {number} running
 * @property {number} updated
 * @property {string} update
 * @property {string} problem
 *
 * @typedef {{name: string, filter: string, nodes: number, down: number, tasks: number, cells: string}} Group
 *
 * @typedef {object} ClusterMap
 * @property {{nodes: number, down: number, running: number, waiting: number, cpu: Resource, memory: Resource}} totals
 * @property {ClusterNode[]} [nodes]
 * @property {Group[]} [groups]
 * @property {Service[]} [services]
 * @property {Task[]} [waiting]
 * @property {Manager[]} [managers]
 * @property {Match[]} [down]
 * @property {Problem[]} [problems]
 * @property {number} moreProblems
 * @property {boolean} [notifies]
 * @property {string} backup
 * @property {string[]} [labels]
 * @property {Load} [load]
 *
 * @typedef {{id: string, title: string, summary: string, situation: string, question: string, figure: string,
 *   bound: string, solution: string, reasons: string, group: string}} Challenge
 * @typedef {{seed: number, figure: number, bound: number, waiting: number, passed: boolean}} Outcome
 * @typedef {{name: string, decimals: number, values: number[]}} Figure
 * @typedef {{name: string, outcomes: Outcome[], unseen?: Outcome[], figures: Figure[], script?: string}} Entrant
 * @typedef {{text: string, line?: number}} Mistake
 *
 * @typedef {object} Editor
 * @property {string} start The link to the sandbox without a script and changes.
 * @property {string} script
 * @property {string} [preset] The script of an address that has none.
 * @property {string} pending The link that was opened, while its script has not run and nothing has changed.
 * @property {string} [shown] The script that has placed the tasks on the map.
 * @property {Challenge} [challenge]
 * @property {number} seed The seed that the map shows.
 * @property {number} step The step to which the script's link points, or -1.
 * @property {AbortSignal} signal Ends when another address is opened.
 * @property {string} [problem] Why a strategy is missing from the comparison.
 * @property {Mistake} [mistake]
 * @property {boolean} [running]
 * @property {boolean} [revealed]
 *
 * @typedef {object} Candidate
 * @property {string} node_id
 * @property {string} [hostname]
 * @property {boolean} fits
 * @property {{filter: string, passed: boolean, detail: string}[]} filters
 * @property {number} recent_failures
 * @property {number} service_tasks
 * @property {number} active_tasks
 * @property {number} [reserved_percent]
 * @property {string} [score]
 * @property {number} [rank]
 * @property {string[]} [branch]
 *
 * @typedef {Task & {node: string, nodeID: string, status: string, error: string, observed: string,
 *   desired: string, version?: string}} TaskRow
 *
 * @typedef {object} TaskDetails
 * @property {'task'} kind
 * @property {TaskRow} task
 * @property {string} serviceName
 * @property {string} answer
 * @property {string} note
 * @property {number} placedAt The step of the decision, -1 if it is not on the timeline.
 * @property {string} second
 * @property {string[]} [alternatives] The smallest change comes first.
 * @property {number} nodes
 * @property {{filter: string, nodes: number}[]} [rejected]
 * @property {Candidate[]} [candidates]
 * @property {number} moreCandidates
 * @property {{node_id: string, hostname?: string, tasks: number}[]} [walk]
 * @property {number} moreWalk
 *
 * @typedef {{kind: 'node', node: ClusterNode, volumes: Volumes}} NodeDetails
 *
 * @typedef {object} ServiceDetails
 * @property {'service'} kind
 * @property {Service} service
 * @property {string} updateMessage
 * @property {[string, string][]} facts
 * @property {TaskRow[]} [tasks]
 * @property {number} moreTasks
 * @property {TaskRow[]} [failures]
 * @property {Volumes} volumes
 *
 * @typedef {Usage & {running: number, sampled: number, verdict: string, text: string, advice: string,
 *   autoscale: string}} ServiceLoad
 * @typedef {{nodes: Record<string, Usage>, services: Record<string, ServiceLoad>, total: Usage, sampled: number,
 *   problems?: Problem[], moreProblems?: number, listed?: boolean,
 *   traffic?: Record<string, Traffic>, tasks?: Record<string, TaskTraffic>,
 *   certificates?: Record<string, Certificate[]>}} Load
 * @typedef {{name: string, state: string, issuer?: string, expires?: string, says?: string, cure?: string}} Certificate
 * @typedef {{kind: 'users'|'rate', level: number, cost: string, answered: number, failed: number,
 *   millis: number}} Traffic
 * @typedef {{busy: number, answered: number}} TaskTraffic
 *
 * @typedef {{title: string, unit: 'cores'|'bytes'|'share'|'count'|'millis', values: (number|null)[],
 *   limits?: (number|null)[], limitName?: string}} Chart
 * @typedef {{time: number, kind: 'scale'|'update', text: string}} Mark
 * @typedef {{from: number, to: number, since: number, latest: number, times: number[], charts: Chart[],
 *   marks: Mark[]}} Charts
 * @typedef {{lines: string[], read: number, found: number, problem: string}} Logs
 *
 * @typedef {object} Volume A volume, or a copy of it, on one node.
 * @property {string} name
 * @property {'current'|'arriving'|'spare'|'outdated'} state
 * @property {Match} node
 * @property {string} doubt
 * @property {string} size
 * @property {string} free
 * @property {string} status
 * @property {string} error
 * @property {boolean} troubled
 * @property {boolean} busy
 * @property {Match[]} [services]
 * @property {string[]} [containers]
 *
 * @typedef {{volumes?: Volume[], more: number, unknown?: string[]}} Volumes
 *
 * @typedef {{number: number, time: number, origin: string, state: string, reason: string, changes?: string[]}} Release
 * @typedef {{name: string, services?: Match[], more: number, releases?: Release[]}} Stack
 *
 * @typedef {object} KeptImage
 * @property {string} id
 * @property {string} name
 * @property {string[]} [platforms]
 * @property {number} size
 * @property {number} pushed
 * @property {number} holders
 * @property {number} managers
 * @property {string[]} [services]
 * @property {boolean} needed
 *
 * @typedef {object} Stacks
 * @property {Stack[]} [stacks]
 * @property {number} moreStacks
 * @property {KeptImage[]} [images]
 * @property {number} moreImages
 * @property {string} imagesError
 *
 * @typedef {TaskDetails|NodeDetails|ServiceDetails|{kind: 'absent'}} Details
 *
 * @typedef {Record<string, string>} Change The fields of the form; "kind" says which others count.
 * @typedef {{task: string, color: number, from: string, to: string, problem: string}} Move
 * @typedef {{title: string, step: number, summary: string, answer: string, warnings?: string[], moves?: Move[],
 *   moreMoves: number, map: ClusterMap}} Preview
 *
 * @typedef {object} LessonPart
 * @property {string} situation
 * @property {string} question
 * @property {string[]} choices
 * @property {string} answer
 * @property {string} explanation
 * @property {number} askAt
 * @property {number} endAt
 * @property {Selection} [show]
 *
 * @typedef {{there: string[], back?: string[], task?: string, taskID?: string}} Way
 *
 * @typedef {object} LessonStep
 * @property {string} stage
 * @property {string} title
 * @property {string} text
 * @property {string} [swarm]
 * @property {string} source
 * @property {Record<string, {title: string, items?: {text: string, pending?: boolean}[]}>} [notes]
 * @property {{name: string, ways: Way[]}[]} [entries]
 * @property {string} [entry]
 *
 * @typedef {{id: string, title: string, number: number, exercise: string, parts?: LessonPart[], steps?: LessonStep[],
 *   usesElections: boolean, usesVolumes: boolean}} Lesson
 */
export {};
