// What the editor offers to somebody who knows only the page: scripts to start from, and what a script sees.

/** @type {Record<string, string>} */
export const examples = {
  'Spread, like Swarm': `def score(task, node):
    # The highest score gets the task.
    replicas = node.service_tasks
    return -replicas * 100 - node.tasks
`,
  'Most free memory': `def score(task, node):
    return node.free_memory / GiB
`,
  'Two goals, in order': `def score(task, node):
    # The second part only breaks ties.
    return (-node.service_tasks, node.free_cpus)
`,
  'Keep a node free': `def score(task, node):
    if node.name == "node1":
        return None  # never here
    return -node.tasks
`,
  'Look at the other nodes': `def score(task, node, nodes):
    # Stay close to the mean of all nodes.
    total = sum([n.tasks for n in nodes])
    return -abs(node.tasks - total / len(nodes))
`,
};

export const reference = {
  rule: 'The language is Starlark, a small Python. `score` is called for each task, with each node on which it fits. ' +
    'It returns a number, a tuple whose first part counts most, or `None` to exclude the node. True counts as 1. ' +
    'What you `print` is in the timeline.',
  fields: [
    ['task.service', 'the name of its service'],
    ['task.replicas', 'the desired number of replicas'],
    ['task.cpus, task.memory', 'what it reserves; divide bytes by GiB'],
    ['task.labels, node.labels', 'as in node.labels["zone"]'],
    ['node.name, node.role', 'such as "node1" and "worker"'],
    ['node.cpus, node.memory', 'its size'],
    ['node.free_cpus, node.free_memory', 'what is not reserved, before this task'],
    ['node.tasks', 'how many tasks it has'],
    ['node.service_tasks', 'how many of them belong to this service'],
    ['node.services', 'its services, as in "web" in node.services'],
    ['nodes', 'all nodes, with def score(task, node, nodes)'],
  ],
};
